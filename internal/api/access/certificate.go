package access

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"net"
	"path/filepath"
	"regexp"
	"time"

	"grapevine/internal/text/errkind"
	"grapevine/internal/text/pemfile"
	"grapevine/internal/text/textfile"
)

// DefaultDays is the longest validity that Apple's systems accept for a server's certificate.
const DefaultDays = 825

// clockSkew is how long before its creation a certificate is valid, for clients whose clocks are behind.
const clockSkew = time.Hour

// Subject describes a certificate to create: a client's if it has no hosts.
type Subject struct {
	Name  string   // the common name
	Hosts []string // the server's names and addresses
	Days  int
}

var hostPattern = regexp.MustCompile(`^(\*\.)?[A-Za-z0-9_-]+(\.[A-Za-z0-9_-]+)*$`)

func (s Subject) template(now time.Time) (*x509.Certificate, error) {
	from := now.Add(-clockSkew).UTC()
	t := &x509.Certificate{
		Subject: pkix.Name{CommonName: s.Name}, NotBefore: from, NotAfter: from.AddDate(0, 0, s.Days),
		KeyUsage: x509.KeyUsageDigitalSignature, ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}, BasicConstraintsValid: true,
	}
	for _, host := range s.Hosts {
		t.ExtKeyUsage = []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth}
		switch ip := net.ParseIP(host); {
		case ip != nil:
			t.IPAddresses = append(t.IPAddresses, ip)
		case hostPattern.MatchString(host):
			t.DNSNames = append(t.DNSNames, host)
		default:
			return nil, errkind.Usagef("host %q: want a name or an address without a port, such as node.example.com or 192.0.2.7", host)
		}
	}
	return t, nil
}

// CreateCertificate writes a new key and a self-signed certificate for the owner of their directory, and replaces existing files. The
// certificate is no CA's, so that who trusts it trusts nothing else. The key is of P-256, since browsers do not accept Ed25519.
func CreateCertificate(certFile, keyFile string, s Subject) (_ *x509.Certificate, err error) {
	template, err := s.template(time.Now())
	if err != nil {
		return nil, err
	}
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, err
	}
	// OpenSSL finds a trusted certificate by its name, and needs the key's ID to tell those of the same name apart.
	template.SubjectKeyId = []byte(rand.Text()[:20])
	template.AuthorityKeyId = template.SubjectKeyId
	der, certErr := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	keyDER, keyErr := x509.MarshalPKCS8PrivateKey(key)
	if err := errors.Join(certErr, keyErr); err != nil {
		return nil, err
	}
	dir, err := lockDir(filepath.Dir(keyFile), filepath.Dir(keyFile), "cert")
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, dir.Close()) }()
	if err := dir.Write(keyFile, 0o600, fill(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: keyDER}))); err != nil {
		return nil, err
	}
	if err := dir.Write(certFile, 0o644, fill(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}))); err != nil {
		return nil, err
	}
	return x509.ParseCertificate(der)
}

// ReadCertificate returns the first certificate in a PEM file. It refuses a file in which that may not be the owner's.
func ReadCertificate(path string) (*x509.Certificate, error) {
	file, err := textfile.Read(path, textfile.MaxSmall)
	if err != nil {
		return nil, err
	}
	certs, err := pemfile.Certificates(file)
	if errors.Is(err, pemfile.ErrRevocationList) {
		err = nil
	}
	if err == nil && isReversed(certs) {
		err = pemfile.ErrOrder
	}
	if err != nil {
		return nil, errkind.Invalidf("%s: %w", path, err)
	}
	return certs[0], nil
}

// isReversed reports whether certificates are a chain from an issuer down to its holder.
func isReversed(certs []*x509.Certificate) bool {
	for i := 1; i < len(certs); i++ {
		if certs[i].CheckSignatureFrom(certs[i-1]) != nil {
			return false
		}
	}
	return len(certs) > 1 && !certs[len(certs)-1].IsCA
}
