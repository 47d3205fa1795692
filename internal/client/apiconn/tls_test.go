package apiconn

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"
)

// A node refuses a client certificate outside its dates, which ends the client's streams.
func TestClientKeepsItsLastValidCertificate(t *testing.T) {
	public, key, _ := ed25519.GenerateKey(nil)
	issue := func(name string, from, until time.Duration) []byte {
		c := &x509.Certificate{Subject: pkix.Name{CommonName: name}, NotBefore: time.Now().Add(from), NotAfter: time.Now().Add(until)}
		der, certErr := x509.CreateCertificate(rand.Reader, c, c, public, key)
		keyDER, keyErr := x509.MarshalPKCS8PrivateKey(key)
		if err := errors.Join(certErr, keyErr); err != nil {
			t.Fatal(err)
		}
		return append(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}), pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: keyDER})...)
	}
	path, expired := filepath.Join(t.TempDir(), "client.pem"), issue("expired", -2*time.Hour, -time.Hour)
	if err := os.WriteFile(path, expired, 0o600); err != nil {
		t.Fatal(err)
	}
	get, err := Config{CertFile: path}.clientCertificate()
	if err != nil {
		t.Fatal(err)
	}
	for i, file := range [][]byte{issue("valid", -time.Hour, time.Hour), nil, expired, issue("early", time.Hour, 2*time.Hour)} {
		if err := os.WriteFile(path, file, 0o600); err != nil {
			t.Fatal(err)
		}
		if pair, _ := get(nil); pair.Leaf.Subject.CommonName != "valid" {
			t.Errorf("after file %d, the client presents the %s certificate", i, pair.Leaf.Subject.CommonName)
		}
	}
}
