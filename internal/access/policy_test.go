package access

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"log/slog"
	"os"
	"testing"
	"time"
)

// A self-signed certificate from openssl req -x509 is a CA's, so its owner can issue one with any name.
func TestClientCannotIssueAnotherClientsName(t *testing.T) {
	keys := map[*x509.Certificate]ed25519.PrivateKey{}
	var file []byte
	issue := func(name string, issuer *x509.Certificate) *x509.Certificate {
		public, key, _ := ed25519.GenerateKey(nil)
		template := &x509.Certificate{Subject: pkix.Name{CommonName: name}, NotAfter: time.Now().Add(time.Hour), IsCA: issuer == nil, BasicConstraintsValid: true}
		if issuer == nil {
			issuer, keys[template] = template, key
		}
		der, err := x509.CreateCertificate(rand.Reader, template, issuer, public, keys[issuer])
		must(t, err)
		c, err := x509.ParseCertificate(der)
		must(t, err)
		if keys[c] = key; c.IsCA {
			file = append(file, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})...)
		}
		return c
	}
	admin, billing, reader, ca := issue("admin", nil), issue("billing", nil), issue("reader", nil), issue("our CA", nil)
	dir := t.TempDir()
	s := Settings{CertFile: "crt", KeyFile: "key", ClientCAFile: "cas", ClientScopes: []string{"admin=operate", "ops=operate", "billing=submit", "*=read"}}
	_, err := CreateCertificate(s.In(dir).CertFile, s.In(dir).KeyFile, Subject{Name: "a", Days: 1})
	must(t, err)
	must(t, os.WriteFile(s.In(dir).ClientCAFile, file, 0o600))
	a, err := Open(s, dir, slog.New(slog.DiscardHandler), nil)
	must(t, err)
	for c, want := range map[*x509.Certificate]Scope{
		admin: Operate, billing: Submit, reader: Read, issue("ops", ca): Operate, issue("other", ca): Read, issue("billing", billing): Submit,
		issue("admin", billing): None, issue("ops", billing): None, issue("admin", reader): None,
	} {
		if client, err := a.Last().Identify(time.Now(), "", []*x509.Certificate{c}); client.Scope != want {
			t.Errorf("%s from %s: %v, %v, want %v", c.Subject, c.Issuer, client.Scope, err, want)
		}
	}
}
