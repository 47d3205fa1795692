package access

import (
	"bytes"
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"log/slog"
	"path/filepath"
	"time"

	"grapevine/internal/files/homefile"
	"grapevine/internal/text/pemfile"
)

// Inspection is what a node would find in the files of its API.
type Inspection struct {
	Certificate    *x509.Certificate // nil: none can be used
	CertificateErr error
	ExpiresSoon    bool
	UnknownIssuer  string // the name of the certificate's issuer, if neither the file nor this machine has its certificate

	Secured        bool // the node authenticates its clients
	Tokens         int
	CredentialsErr error // about the tokens, or the clients' CAs
}

// Inspect reads the files as Open does, but writes none.
func Inspect(s Settings, dir string, now time.Time) (found Inspection) {
	paths := s.In(dir)
	pair, err := openKeyPair(paths, slog.New(slog.DiscardHandler))
	found.CertificateErr = err
	if pair != nil {
		_, chainErr := pemfile.KeyPair(pair.cert.content, pair.key.content)
		found.Certificate = pair.current.Load().Leaf
		found.CertificateErr = cmp.Or(checkDates(found.Certificate, now), chainErr)
		found.ExpiresSoon = validityOf(found.Certificate, now) == expiring
		found.UnknownIssuer = unknownIssuer(pair.current.Load(), now)
	}

	a := Authority{tokens: watchedFile{path: paths.TokenFile}, cas: watchedFile{path: paths.ClientCAFile}}
	a.expectsTokens = s.TokenFile != "" || exists(filepath.Join(dir, homefile.Secured))
	p := Policy{Secured: s.Secure()}
	if a.tokens.poll() {
		a.loadTokens(&p)
	}
	if a.cas.poll() {
		a.loadCAs(&p)
	}
	found.Secured, found.Tokens = p.Secured, len(p.tokens)
	found.CredentialsErr = cmp.Or(p.Err(), p.casPartErr)
	return found
}

// unknownIssuer returns the issuer of a certificate that was probably installed without its intermediate, or "".
func unknownIssuer(chain *tls.Certificate, now time.Time) string {
	for _, der := range chain.Certificate { // the first is the leaf, which may be self-signed
		cert, err := x509.ParseCertificate(der)
		if err == nil && bytes.Equal(cert.RawSubject, chain.Leaf.RawIssuer) {
			return ""
		}
	}

	_, err := chain.Leaf.Verify(x509.VerifyOptions{CurrentTime: now})
	if _, isUnknown := errors.AsType[x509.UnknownAuthorityError](err); !isUnknown {
		return ""
	}
	return chain.Leaf.Issuer.String()
}
