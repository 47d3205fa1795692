package pemfile

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"encoding/asn1"
	"encoding/pem"
	"errors"
	"fmt"
	"slices"
	"strings"

	"grapevine/internal/text/textfile"
)

// ErrNoCertificate is the error for a file that is intact, and has no certificate.
var ErrNoCertificate = errors.New("it has no certificate in PEM, which begins with the line -----BEGIN CERTIFICATE-----")

// ErrRevocationList is matched by the error for a file whose only unused part is a revocation list.
var ErrRevocationList = errors.New("revocation lists are not supported")

// Certificates returns the certificates in a file, which may also have keys. If a part cannot be read, it returns the other certificates
// and an error. A file without any certificate is an error.
func Certificates(file []byte) ([]*x509.Certificate, error) { return certificates(file, false) }

// certificates is Certificates. The issuers of a chain are only passed on to others, who may support more than crypto/x509, such as a
// negative serial number. So they need only be complete, and may have no field but Raw.
func certificates(file []byte, isChain bool) (certs []*x509.Certificate, err error) {
	blocks, err := Decode(file)
	hasPlain := slices.ContainsFunc(blocks, func(b Block) bool { return b.Type == "CERTIFICATE" && !b.indented })
	for _, b := range blocks {
		switch {
		case b.Type == "CERTIFICATE" && b.indented && hasPlain && !isChain: // as in PrivateKey: somebody may have revoked it in this way
			err = cmp.Or(err, fmt.Errorf("the certificate in line %d is indented or quoted, unlike others, and does not count: remove the indentation, or the block", b.Line))
		case b.Type == "CERTIFICATE":
			c, parseErr := x509.ParseCertificate(b.Bytes)
			if parseErr != nil && isChain && len(certs) > 0 && isComplete(b.Bytes) {
				c, parseErr = &x509.Certificate{Raw: b.Bytes}, nil
			}
			if parseErr != nil {
				err = cmp.Or(err, fmt.Errorf("the certificate in line %d is damaged or not supported (%w): copy it again, or remove it", b.Line, parseErr))
				continue
			}
			certs = append(certs, c)
		case b.Type == "PKCS7":
			err = cmp.Or(err, fmt.Errorf("line %d begins PKCS #7: convert it with openssl pkcs7 -print_certs -in FILE", b.Line))
		case strings.Contains(b.Type, "CERTIFICATE"):
			err = cmp.Or(err, fmt.Errorf("line %d begins a %s: want a CERTIFICATE, as openssl x509 prints it", b.Line, b.Type))
		}
	}
	if len(certs) == 0 {
		return nil, cmp.Or(err, ErrNoCertificate)
	}
	if i := slices.IndexFunc(blocks, func(b Block) bool { return b.Type == "X509 CRL" }); i >= 0 && !isChain {
		err = cmp.Or(err, fmt.Errorf("the list in line %d revokes nothing, since %w: remove it, and trust the valid certificates in place of their issuer", blocks[i].Line, ErrRevocationList))
	}
	return certs, err
}

// isComplete reports whether bytes have the three parts of a certificate in DER, and nothing else.
func isComplete(der []byte) bool {
	rest, err := asn1.Unmarshal(der, new(struct{ Content, Algorithm, Signature asn1.RawValue }))
	return err == nil && len(rest) == 0
}

// ReadCertificates is Certificates for a path, which its errors name.
func ReadCertificates(path string) ([]*x509.Certificate, error) {
	file, err := textfile.Read(path, textfile.MaxSmall)
	if err != nil {
		return nil, err
	}
	certs, err := Certificates(file)
	if err != nil {
		err = fmt.Errorf("%s: %w", path, err)
	}
	return certs, err
}

// Pool returns a pool with certificates.
func Pool(certs []*x509.Certificate) *x509.CertPool {
	pool := x509.NewCertPool()
	for _, c := range certs {
		pool.AddCert(c)
	}
	return pool
}

// ErrOrder is the error for a chain that does not begin with its owner's certificate.
var ErrOrder = errors.New("the certificates are in the wrong order: put the one that belongs to the key first, and its issuers after it")

// KeyPair returns a chain of certificates with the key of the first one. The files may be the same. If the pair is usable although another
// part of the chain's file cannot be read, it returns both the pair and an error. Every pair that crypto/tls accepts is usable, since peers
// have started with it.
func KeyPair(certFile, keyFile []byte) (*tls.Certificate, error) {
	pair, err := keyPair(certFile, keyFile)
	if pair == nil {
		if plain, plainErr := tls.X509KeyPair(certFile, keyFile); plainErr == nil {
			pair = &plain
		}
	}
	return pair, err
}

func keyPair(certFile, keyFile []byte) (*tls.Certificate, error) {
	certs, partErr := certificates(certFile, true)
	if partErr != nil {
		partErr = fmt.Errorf("the certificate's file: %w", partErr)
	}
	if len(certs) == 0 {
		return nil, partErr
	}
	key, err := privateKey(keyFile)
	if err != nil {
		return nil, fmt.Errorf("the key's file: %w", err)
	}
	pairOf := func(c *x509.Certificate) (tls.Certificate, error) {
		return tls.X509KeyPair(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: c.Raw}), key)
	}
	pair, err := pairOf(certs[0])
	switch {
	case err == nil:
	case slices.ContainsFunc(certs[1:], func(c *x509.Certificate) bool { _, err := pairOf(c); return err == nil }):
		return nil, ErrOrder
	default:
		return nil, cmp.Or(partErr, fmt.Errorf("%w: want the key for which the certificate was issued", err))
	}
	pair.Leaf = certs[0]
	for _, issuer := range certs[1:] {
		pair.Certificate = append(pair.Certificate, issuer.Raw)
	}
	return &pair, partErr
}

// ReadKeyPair is KeyPair for paths.
func ReadKeyPair(certPath, keyPath string) (*tls.Certificate, error) {
	certFile, certErr := textfile.Read(certPath, textfile.MaxSmall)
	keyFile, keyErr := textfile.Read(keyPath, textfile.MaxSmall)
	if err := cmp.Or(certErr, keyErr); err != nil {
		return nil, err
	}
	return KeyPair(certFile, keyFile)
}

// privateKey returns the private key of a file in canonical PEM.
func privateKey(file []byte) ([]byte, error) {
	blocks, err := Decode(file)
	key, found := PrivateKey(blocks)
	switch {
	case !found:
		return nil, cmp.Or(err, errors.New("it has no private key in PEM, which begins with a line such as -----BEGIN PRIVATE KEY-----"))
	case key.Type == "OPENSSH PRIVATE KEY":
		return nil, errors.New("it has a key in OpenSSH's format: want the key for which the certificate was issued, as OpenSSL writes it")
	}
	return pem.EncodeToMemory(&key.Block), key.CheckUnencrypted()
}
