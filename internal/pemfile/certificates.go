package pemfile

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"slices"
	"strings"

	"grapevine/internal/textfile"
)

// ErrNoCertificate is the error for a file that is intact, and has no certificate.
var ErrNoCertificate = errors.New("it has no certificate in PEM, which begins with the line -----BEGIN CERTIFICATE-----")

// Certificates returns the certificates in a file, which may also have keys. If a part cannot be read, it returns the other certificates
// and an error. A file without any certificate is an error.
func Certificates(file []byte) (certs []*x509.Certificate, err error) {
	blocks, err := Decode(file)
	for _, b := range blocks {
		switch {
		case b.Type == "CERTIFICATE":
			c, parseErr := x509.ParseCertificate(b.Bytes)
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
	return certs, err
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
// part of the chain's file cannot be read, it returns both the pair and an error.
func KeyPair(certFile, keyFile []byte) (*tls.Certificate, error) {
	certs, partErr := Certificates(certFile)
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

// privateKey returns the first private key of a file in canonical PEM.
func privateKey(file []byte) ([]byte, error) {
	blocks, err := Decode(file)
	at := slices.IndexFunc(blocks, Block.IsPrivateKey)
	switch {
	case at < 0:
		return nil, cmp.Or(err, errors.New("it has no private key in PEM, which begins with a line such as -----BEGIN PRIVATE KEY-----"))
	case blocks[at].Type == "OPENSSH PRIVATE KEY":
		return nil, errors.New("it has a key in OpenSSH's format: want the key for which the certificate was issued, as OpenSSL writes it")
	}
	return pem.EncodeToMemory(&blocks[at].Block), blocks[at].CheckUnencrypted()
}
