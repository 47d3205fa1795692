package access

import (
	"cmp"
	"crypto/tls"
	"fmt"
	"log/slog"
	"sync/atomic"
	"time"

	"grapevine/internal/apiconn"
)

// replacementTime is how long a certificate and a key may mismatch without a warning, since they are replaced one after the other. A guess.
const replacementTime = 10 * time.Second

// keyPair is the server's certificate with its key. Only current is safe for concurrent use.
type keyPair struct {
	log       *slog.Logger
	current   atomic.Pointer[tls.Certificate]
	cert, key watchedFile
	err       error     // why the files are not in use, until it is logged
	since     time.Time // of err
	expired   bool      // current has expired, and that is logged
}

// openKeyPair reads the files of the settings. It returns nil if they have none.
func openKeyPair(s Settings, log *slog.Logger) (*keyPair, error) {
	if s.CertFile == "" {
		return nil, nil
	}
	k := &keyPair{log: log, cert: watchedFile{path: s.CertFile}, key: watchedFile{path: s.KeyFile}}
	if k.refresh(time.Now()); k.err != nil {
		return nil, fmt.Errorf("%w: want a certificate and its key in PEM, as peer cert create makes them", k.err)
	}
	return k, nil
}

// refresh reads the files if they have changed. The last valid pair stays in use until they are a valid pair again.
func (k *keyPair) refresh(now time.Time) {
	if certChanged, keyChanged := k.cert.poll(), k.key.poll(); certChanged || keyChanged {
		pair, err := tls.X509KeyPair(k.cert.content, k.key.content)
		if err = cmp.Or(k.cert.err, k.key.err, err); err != nil {
			k.err, k.since = fmt.Errorf("api_tls_cert %s and api_tls_key %s: %w", k.cert.path, k.key.path, err), now
			k.log.Debug("api certificate not loaded yet", "err", k.err)
			return
		}
		k.current.Store(&pair)
		k.err, k.expired = nil, false
		k.log.Info("api certificate loaded", "file", k.cert.path, "fingerprint", apiconn.Fingerprint(pair.Leaf.Raw), "expires", pair.Leaf.NotAfter)
	}
	if k.err != nil && now.Sub(k.since) >= replacementTime {
		k.log.Warn("cannot read the API's new certificate: the earlier one remains in use", "err", k.err)
		k.err = nil
	}
	if end := k.current.Load().Leaf.NotAfter; now.After(end) && !k.expired {
		k.log.Warn("the API's certificate has expired: only clients that pin it can connect", "file", k.cert.path, "expired", end)
		k.expired = true
	}
}

// config returns a configuration that serves the current pair, or nil if k is nil.
func (k *keyPair) config() *tls.Config {
	if k == nil {
		return nil
	}
	return &tls.Config{
		MinVersion: tls.VersionTLS12, NextProtos: []string{"h2", "http/1.1"},
		GetCertificate: func(*tls.ClientHelloInfo) (*tls.Certificate, error) { return k.current.Load(), nil },
	}
}
