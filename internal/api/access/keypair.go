package access

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"log/slog"
	"sync/atomic"
	"time"

	"grapevine/internal/client/apiconn"
	"grapevine/internal/text/pemfile"
)

// replacementTime is how long a certificate and a key may mismatch without a warning, since they are replaced one after the other. A guess.
const replacementTime = 10 * time.Second

// maxNotice is the longest time before a certificate's end at which the log announces it. The notice is at most a fifth of the validity,
// since programs that renew certificates do so with a third left.
const maxNotice = 30 * 24 * time.Hour

// keyPair is the server's certificate with its key. Only current is safe for concurrent use.
type keyPair struct {
	log       *slog.Logger
	current   atomic.Pointer[tls.Certificate]
	cert, key watchedFile

	next    *tls.Certificate // the pair in the files, unless it is current
	nextErr error            // what cannot be read in the files; next may be usable nevertheless
	since   time.Time        // when the files changed; zero once their fault is logged
	logged  validity         // of current
}

// validity is the phase of a certificate's life.
type validity int

const (
	valid validity = iota
	early
	expiring
	expired
)

func validityOf(c *x509.Certificate, now time.Time) validity {
	switch {
	case now.Before(c.NotBefore):
		return early
	case now.After(c.NotAfter):
		return expired
	case c.NotAfter.Sub(now) < min(maxNotice, c.NotAfter.Sub(c.NotBefore)/5):
		return expiring
	}
	return valid
}

// checkDates returns an error if clients refuse a certificate for its dates.
func checkDates(c *x509.Certificate, now time.Time) error {
	switch validityOf(c, now) {
	case early:
		return fmt.Errorf("the certificate is valid only from %s: wait until then, or correct the clock", c.NotBefore.Format(time.RFC3339))
	case expired:
		return fmt.Errorf("the certificate has expired at %s: renew it", c.NotAfter.Format(time.RFC3339))
	}
	return nil
}

// openKeyPair reads the files of the settings. It returns nil if they have none.
func openKeyPair(s Settings, log *slog.Logger) (*keyPair, error) {
	if s.CertFile == "" {
		return nil, nil
	}
	k := &keyPair{log: log, cert: watchedFile{path: s.CertFile}, key: watchedFile{path: s.KeyFile}}
	if k.refresh(time.Now()); k.current.Load() == nil {
		return nil, fmt.Errorf("%w; peer cert create makes a certificate and its key", k.inFiles(k.nextErr))
	}
	return k, nil
}

func (k *keyPair) inFiles(err error) error {
	return fmt.Errorf("api_tls_cert %s and api_tls_key %s: %w", k.cert.path, k.key.path, err)
}

// refresh reads the files if they have changed. A pair with a fault does not replace a valid one. One that is not valid yet does so when
// its time has come.
func (k *keyPair) refresh(now time.Time) {
	if certChanged, keyChanged := k.cert.poll(), k.key.poll(); certChanged || keyChanged {
		k.next, k.nextErr = pemfile.KeyPair(k.cert.content, k.key.content)
		k.nextErr, k.since = cmp.Or(k.cert.err, k.key.err, k.nextErr), now
		if k.nextErr != nil {
			k.log.Debug("api certificate not loaded yet", "err", k.inFiles(k.nextErr))
		}
	}
	fault, current := k.nextErr, k.current.Load()
	if k.next != nil {
		fault = cmp.Or(checkDates(k.next.Leaf, now), fault)
	}
	switch {
	case k.next != nil && (fault == nil || current == nil || checkDates(current.Leaf, now) != nil):
		k.useNext()
	case current == nil:
		return
	case fault != nil && !k.since.IsZero() && now.Sub(k.since) >= replacementTime:
		k.log.Warn("cannot read the API's new certificate: the earlier one remains in use", "err", k.inFiles(fault))
		k.since = time.Time{}
	}
	k.announce(now)
}

func (k *keyPair) useNext() {
	k.current.Store(k.next)
	k.log.Info("api certificate loaded", "file", k.cert.path, "fingerprint", apiconn.Fingerprint(k.next.Leaf.Raw), "expires", k.next.Leaf.NotAfter)
	if k.nextErr != nil {
		k.log.Warn("cannot read a part of the API's certificate chain: clients may not be able to verify it", "err", k.inFiles(k.nextErr))
	}
	k.next, k.nextErr, k.logged = nil, nil, valid
}

// announce logs each phase of the current certificate once.
func (k *keyPair) announce(now time.Time) {
	leaf := k.current.Load().Leaf
	phase := validityOf(leaf, now)
	if phase == k.logged {
		return
	}
	const advice = "replace the files, for example with peer cert create --replace"
	switch k.logged = phase; phase {
	case early:
		k.log.Warn("the API's certificate is not valid yet: only clients that pin it can connect", "file", k.cert.path, "from", leaf.NotBefore, "advice", "check the clock")
	case expiring:
		k.log.Warn("the API's certificate expires soon", "file", k.cert.path, "expires", leaf.NotAfter, "advice", advice)
	case expired:
		k.log.Warn("the API's certificate has expired: only clients that pin it can connect", "file", k.cert.path, "expired", leaf.NotAfter, "advice", advice)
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
