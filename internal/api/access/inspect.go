package access

import (
	"cmp"
	"crypto/x509"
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
