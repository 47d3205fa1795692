package client_test

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"grapevine/client"
	"grapevine/internal/client/apiconn"
	"grapevine/internal/test/testkit"
)

// A server with Bob's certificate must not get the token for Alice's peer.
func TestFingerprintOfOnePeerIsNotValidForAnother(t *testing.T) {
	var tokens atomic.Int32
	server := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Authorization") != "" {
			tokens.Add(1)
		}
		w.WriteHeader(http.StatusUnauthorized)
	}))
	defer server.Close()
	alice, bob := strings.Repeat("a", 64), apiconn.Fingerprint(server.Certificate().Raw)
	ask := func(own string) error {
		c, err := client.New(client.Config{
			Peers: []string{server.URL}, Tokens: map[string]string{server.URL: "s3cret"},
			Fingerprint: alice + "," + bob, Fingerprints: map[string]string{server.URL: own},
		})
		if err != nil {
			return err
		}
		defer c.Close()
		_, err = c.Height(t.Context())
		return err
	}
	if err := ask(""); err == nil || !strings.Contains(err.Error(), "in Fingerprints") || tokens.Load() > 0 {
		t.Fatalf("with a list of fingerprints, Bob has got %d tokens: %v", tokens.Load(), err)
	}
	if err := ask(alice); !errors.Is(err, apiconn.ErrTLS) || tokens.Load() > 0 {
		t.Fatalf("with Alice's fingerprint, Bob has got %d tokens: %v", tokens.Load(), err)
	}
	if err := ask(bob); tokens.Load() == 0 {
		t.Errorf("the pinned server has got no token: %v", err)
	}
}

// Bob answers at the address of Alice's peer.
func TestCredentialOfOnePeerDoesNotReachAnother(t *testing.T) {
	var got atomic.Int32
	server := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if strings.HasPrefix(r.URL.Path, "/alice/") && r.Header.Get("Authorization") != "" {
			got.Add(1)
		}
		w.WriteHeader(http.StatusUnauthorized)
	}))
	defer server.Close()
	dir := t.TempDir()
	one, both := filepath.Join(dir, "one.crt"), filepath.Join(dir, "both.crt")
	key, template := ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize)), &x509.Certificate{DNSNames: []string{"alice"}}
	aliceCert, bobCert := testkit.Must(x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)), server.Certificate().Raw
	text := func(der []byte) []byte { return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}) }
	if err := errors.Join(os.WriteFile(one, text(bobCert), 0o600), os.WriteFile(both, append(text(aliceCert), text(bobCert)...), 0o600)); err != nil {
		t.Fatal(err)
	}
	alicePin, bobPin := apiconn.Fingerprint(aliceCert), apiconn.Fingerprint(bobCert)
	pins, alice, bob := alicePin+","+bobPin, server.URL+"/alice", server.URL+"/bob"
	with := func(password, addr string) string { return strings.Replace(addr, "://", "://user:"+password+"@", 1) }
	peers, passwords, tokens := []string{alice, bob}, []string{with("s3cret", alice), with("other", bob)}, map[string]string{alice: "s3cret"}
	for name, c := range map[string]struct {
		cfg     client.Config
		refused bool
		reaches bool
	}{
		"passwords, fingerprints": {cfg: client.Config{Peers: passwords, Fingerprint: pins}, refused: true},
		"one has a password":      {cfg: client.Config{Peers: []string{passwords[0], bob}, Fingerprint: pins}, refused: true},
		"passwords, CA file":      {cfg: client.Config{Peers: passwords, CAFile: both}, refused: true},
		"tokens, CA file":         {cfg: client.Config{Peers: peers, Tokens: tokens, CAFile: both}, refused: true},
		"misspelt in Tokens":      {cfg: client.Config{Peers: peers, Token: "s3cret", Tokens: map[string]string{alice + "/": ""}, CAFile: one}, refused: true},
		"misspelt pin":            {cfg: client.Config{Peers: passwords, Fingerprints: map[string]string{passwords[0] + "/": alicePin}, CAFile: one}, refused: true},
		"own pin":                 {cfg: client.Config{Peers: peers, Tokens: tokens, CAFile: both, Fingerprints: map[string]string{alice: alicePin}}},
		"one token for all":       {cfg: client.Config{Peers: peers, Token: "s3cret", CAFile: both}, reaches: true},
		"one password for all":    {cfg: client.Config{Peers: []string{passwords[0], with("s3cret", bob)}, Fingerprint: pins}, reaches: true},
		"one issuer for all":      {cfg: client.Config{Peers: peers, Tokens: tokens, CAFile: one}, reaches: true},
		"one pin for all":         {cfg: client.Config{Peers: peers, Tokens: tokens, CAFile: both, Fingerprint: bobPin}, reaches: true},
	} {
		got.Store(0)
		opened, err := client.New(c.cfg)
		if err == nil {
			opened.Height(t.Context())
			opened.Close()
		}
		if (err != nil) != c.refused || (got.Load() > 0) != c.reaches || err != nil && strings.Contains(err.Error(), "s3cret") {
			t.Errorf("%s: Bob has got the credential %d times: %v", name, got.Load(), err)
		}
	}
}
