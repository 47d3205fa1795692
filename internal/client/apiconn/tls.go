package apiconn

import (
	"cmp"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"encoding/hex"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"grapevine/internal/text/pemfile"
)

// ErrTLS is matched by the errors of a server that fails verification, or does not use TLS. Retries do not cure them.
var ErrTLS = errors.New("TLS")

// Fingerprint returns the fingerprint of a certificate in DER, by which clients pin it.
func Fingerprint(der []byte) string {
	sum := sha256.Sum256(der)
	return hex.EncodeToString(sum[:])
}

// parseFingerprints parses Config.Fingerprint. It also accepts capitals and colons, as OpenSSL prints them, and the prefix sha256:.
func parseFingerprints(list string) (pins []string, err error) {
	for text := range strings.SplitSeq(list, ",") {
		pin := strings.ReplaceAll(strings.TrimPrefix(strings.ToLower(strings.TrimSpace(text)), "sha256:"), ":", "")
		if raw, err := hex.DecodeString(pin); err != nil || len(raw) != sha256.Size {
			return nil, fmt.Errorf("fingerprint of %d characters: want the certificate's SHA-256 as 64 hexadecimal digits, as peer cert show prints it", len(text))
		}
		pins = append(pins, pin)
	}
	return pins, nil
}

// TrustsSeveral reports whether the fingerprints, or else the CA file, name more than one certificate. Their owners can then pose as each
// other: a fingerprint is valid for every host, and a self-signed certificate or an operator's own CA can claim any name. So a credential
// that is meant for only one of several nodes must not be sent. It returns false for a file that New cannot read either.
func (c Config) TrustsSeveral() bool {
	if c.Fingerprint != "" || c.CAFile == "" {
		return strings.Contains(c.Fingerprint, ",")
	}
	certs, _ := pemfile.ReadCertificates(c.CAFile)
	return len(certs) > 1
}

// tlsConfig returns the TLS configuration for connections to a host.
func (c Config) tlsConfig(host string) (*tls.Config, error) {
	t := &tls.Config{ServerName: host}
	if c.CAFile != "" {
		certs, err := pemfile.ReadCertificates(c.CAFile)
		if len(certs) == 0 { // a system's bundle may have some that Go does not support
			return nil, fmt.Errorf("reading the CA, which is the node's certificate or that of its issuer: %w", err)
		}
		t.RootCAs = pemfile.Pool(certs)
	}
	if c.Fingerprint != "" {
		pins, err := parseFingerprints(c.Fingerprint)
		if err != nil {
			return nil, err
		}
		t.InsecureSkipVerify = c.CAFile == "" // VerifyConnection is called nevertheless
		t.VerifyConnection = func(s tls.ConnectionState) error {
			if got := Fingerprint(s.PeerCertificates[0].Raw); !slices.Contains(pins, got) {
				return fmt.Errorf("%w: the server's certificate has the fingerprint %s, which is not the pinned one: ask the node's operator whether it was replaced", ErrTLS, got)
			}
			return nil
		}
	}
	var err error
	t.GetClientCertificate, err = c.clientCertificate()
	return t, err
}

// clientCertificate returns a function that reads the client's certificate for each handshake, so that it can be renewed. It returns nil if
// there is no certificate.
func (c Config) clientCertificate() (func(*tls.CertificateRequestInfo) (*tls.Certificate, error), error) {
	if c.CertFile == "" {
		if c.KeyFile != "" {
			return nil, fmt.Errorf("there is the key %s, but no client certificate: give both", c.KeyFile)
		}
		return nil, nil
	}
	keyFile := cmp.Or(c.KeyFile, c.CertFile)
	first, err := pemfile.ReadKeyPair(c.CertFile, keyFile)
	if first == nil {
		return nil, fmt.Errorf("client certificate %s with the key in %s: %w", c.CertFile, keyFile, err)
	}
	var last atomic.Pointer[tls.Certificate]
	last.Store(first)
	return func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
		// There is no pair while the files are being replaced.
		if next, _ := pemfile.ReadKeyPair(c.CertFile, keyFile); next != nil && (isInDate(next.Leaf) || !isInDate(last.Load().Leaf)) {
			last.Store(next)
		}
		return last.Load(), nil
	}, nil
}

func isInDate(c *x509.Certificate) bool {
	now := time.Now()
	return !now.Before(c.NotBefore) && !now.After(c.NotAfter)
}

// explainTLS adds a remedy to an error of the handshake.
func explainTLS(err error, caFile string) error {
	if _, ok := errors.AsType[*tls.CertificateVerificationError](err); ok {
		_, lacksName := errors.AsType[x509.HostnameError](err)
		invalid, isInvalid := errors.AsType[x509.CertificateInvalidError](err)
		switch {
		case lacksName:
			return fmt.Errorf("%w: use a host name that the node's %w certificate has, or ask its operator for a certificate with this one (peer cert create --host)", err, ErrTLS)
		case isInvalid && invalid.Reason == x509.Expired:
			return fmt.Errorf("%w: check this machine's clock, or ask the node's operator to renew the %w certificate", err, ErrTLS)
		case caFile != "":
			return fmt.Errorf("%w: %s has neither the node's %w certificate nor its issuer: ask the node's operator for the current one", err, caFile, ErrTLS)
		}
		return fmt.Errorf("%w: trust the node's %w certificate with --tls-ca FILE, or pin it with --tls-fingerprint", err, ErrTLS)
	}
	// Only the error of the first record has a Conn. A later record is damaged, maybe after the node has carried out the request.
	if header, _ := errors.AsType[tls.RecordHeaderError](err); header.Conn != nil || errors.Is(err, http.ErrSchemeMismatch) {
		return fmt.Errorf("the server does not use %w: set api_tls_cert and api_tls_key on the node, or use http://", ErrTLS)
	}
	return err
}
