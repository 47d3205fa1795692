package access

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"testing"
	"time"

	"grapevine/internal/test/testkit"
)

func TestMissingIntermediateIsNamed(t *testing.T) {
	now := time.Now()
	key := ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize))
	issue := func(subject, issuer string) []byte {
		template := &x509.Certificate{Subject: pkix.Name{CommonName: subject}, NotBefore: now.Add(-time.Hour), NotAfter: now.Add(time.Hour)}
		parent := &x509.Certificate{Subject: pkix.Name{CommonName: issuer}}
		return testkit.Must(x509.CreateCertificate(rand.Reader, template, parent, key.Public(), key))
	}

	for name, c := range map[string]struct {
		chain [][]byte
		want  string
	}{
		"self-signed":        {[][]byte{issue("peer", "peer")}, ""},
		"complete":           {[][]byte{issue("peer", "issuing"), issue("issuing", "root")}, ""},
		"alone":              {[][]byte{issue("peer", "issuing")}, "CN=issuing"},
		"wrong intermediate": {[][]byte{issue("peer", "issuing"), issue("former", "root")}, "CN=issuing"},
	} {
		chain := &tls.Certificate{Certificate: c.chain, Leaf: testkit.Must(x509.ParseCertificate(c.chain[0]))}
		if got := unknownIssuer(chain, now); got != c.want {
			t.Errorf("%s: the unknown issuer is %q, want %q", name, got, c.want)
		}
	}
}
