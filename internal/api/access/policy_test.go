package access

import (
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"fmt"
	"log/slog"
	"os"
	"testing"
	"time"
)

// issuers creates certificates, and has their keys.
type issuers map[*x509.Certificate]ed25519.PrivateKey

// issue returns a CA's certificate, as openssl req -x509 does by default. A nil issuer means a self-signed one.
func (keys issuers) issue(t *testing.T, name string, issuer *x509.Certificate) *x509.Certificate {
	public, key, _ := ed25519.GenerateKey(nil)
	template := &x509.Certificate{Subject: pkix.Name{CommonName: name}, NotAfter: time.Now().Add(time.Hour), IsCA: true, BasicConstraintsValid: true}
	if issuer == nil {
		issuer, keys[template] = template, key
	}
	der, err := x509.CreateCertificate(rand.Reader, template, issuer, public, keys[issuer])
	must(t, err)
	c, err := x509.ParseCertificate(der)
	must(t, err)
	keys[c] = key
	return c
}

func policyOf(t *testing.T, scopes []string, listed ...*x509.Certificate) *Policy {
	var file []byte
	for _, c := range listed {
		file = append(file, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: c.Raw})...)
	}
	s := Settings{CertFile: "crt", KeyFile: "key", ClientCAFile: "cas", ClientScopes: scopes}.In(t.TempDir())
	_, err := CreateCertificate(s.CertFile, s.KeyFile, Subject{Name: "a", Days: 1})
	must(t, err)
	must(t, os.WriteFile(s.ClientCAFile, file, 0o600))
	a, err := Open(s, "", slog.New(slog.DiscardHandler), nil)
	must(t, err)
	return a.Last()
}

// The file does not tell a client from a CA: the owner of each certificate here can issue one with any name.
func TestClientCannotIssueAnotherClientsName(t *testing.T) {
	keys := issuers{}
	issue := func(name string, issuer *x509.Certificate) *x509.Certificate { return keys.issue(t, name, issuer) }
	admin, billing, reader, ca := issue("admin", nil), issue("billing", nil), issue("reader", nil), issue("our CA", nil)
	employee, team, listed := issue("employee", ca), issue("team CA", ca), issue("listed", ca)
	falseCA := issue("our CA", employee)
	scopes := []string{"admin=operate", "removed=operate", "listed=submit", "billing=submit", "our CA/ops=operate", "team CA/app=submit", "*=read"}
	p := policyOf(t, scopes, admin, billing, reader, ca, team, listed)
	for c, want := range map[*x509.Certificate]Scope{
		admin: Operate, billing: Submit, listed: Submit, reader: Read, employee: Read, issue("billing", billing): Submit,
		issue("ops", ca): Operate, issue("app", team): Submit, issue("ops", reader): Read, issue("ops", team): Read,
		issue("admin", billing): None, issue("ops", billing): None, issue("admin", reader): None, issue("admin", ca): None,
		issue("removed", reader): None, issue("removed", employee): None, issue("our CA/ops", reader): None,
		issue("ops", employee): None, issue("ops", falseCA): None,
	} {
		for range 2 { // the second answer is from the cache
			if client, err := p.Identify(time.Now(), "", []*x509.Certificate{c, employee, falseCA}); client.Scope != want {
				t.Errorf("%s from %s: %v, %v, want %v", c.Subject, c.Issuer, client.Scope, err, want)
			}
		}
	}
}

// A client that can issue certificates must not fill the node's memory with them.
func TestVerifiedCertificatesAreBounded(t *testing.T) {
	var cache verifiedCache
	for i := range 2*maxVerified + 1 {
		cache.put([32]byte{byte(i), byte(i >> 8)}, verifiedClient{})
	}
	if n := len(cache.clients); n == 0 || n > maxVerified {
		t.Errorf("%d certificates are remembered", n)
	}
}

// countingCurve counts the uses of a key.
type countingCurve struct {
	elliptic.Curve
	uses *int
}

func (c countingCurve) Params() *elliptic.CurveParams {
	*c.uses++
	return c.Curve.Params()
}

// A stranger chooses the number and the sizes of its keys, and its chain is verified at each request.
func TestStrangersKeysVerifyNothing(t *testing.T) {
	keys := issuers{}
	ca := keys.issue(t, "our CA", nil)
	p := policyOf(t, []string{"*=read"}, ca)
	key, err := ecdsa.GenerateKey(elliptic.P521(), rand.Reader)
	must(t, err)
	issuer := &x509.Certificate{Subject: pkix.Name{CommonName: "issuer"}, NotAfter: time.Now().Add(time.Hour), IsCA: true, BasicConstraintsValid: true}
	var chain []*x509.Certificate
	var uses int
	for i := range 6 {
		template := *issuer
		if i == 0 {
			template.Subject.CommonName = "stranger"
		}
		der, err := x509.CreateCertificate(rand.Reader, &template, issuer, key.Public(), key)
		must(t, err)
		c, err := x509.ParseCertificate(der)
		must(t, err)
		c.PublicKey.(*ecdsa.PublicKey).Curve = countingCurve{key.Curve, &uses}
		chain = append(chain, c)
	}
	if _, err := p.Identify(time.Now(), "", chain); err == nil || uses > 0 {
		t.Errorf("the stranger's keys were used %d times: %v", uses, err)
	}

	chain = []*x509.Certificate{ca}
	for intermediates := range maxIntermediates + 2 {
		chain = append([]*x509.Certificate{keys.issue(t, fmt.Sprint("level ", intermediates), chain[0])}, chain...)
		if _, err := p.Identify(time.Now(), "", chain); (err == nil) != (intermediates <= maxIntermediates) {
			t.Errorf("with %d intermediates: %v", intermediates, err)
		}
	}
}
