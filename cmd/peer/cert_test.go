package main

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/crypto/ssh"

	"grapevine/cmd/internal/cli"
	"grapevine/cmd/internal/cli/clitest"
)

func TestCertCreateKeepsASigningKeyOfTheSameName(t *testing.T) {
	public, private, _ := ed25519.GenerateKey(nil)
	pkcs8 := pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: must(x509.MarshalPKCS8PrivateKey(private))})
	write := func(path string, content []byte) {
		if err := os.WriteFile(path, content, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	prefix := filepath.Join(t.TempDir(), "shop")
	create := []string{"cert", "create", "--client", "shop", "--out", prefix}
	for name, key := range map[string][]byte{
		"hexadecimal": []byte(strings.Repeat("ab", 32) + "\n"),
		"OpenSSL":     pkcs8,
		"OpenSSH":     pem.EncodeToMemory(must(ssh.MarshalPrivateKeyWithPassphrase(private, "", []byte("secret")))),
	} {
		write(prefix+".key", key)
		peer(t, create...).Want(t, cli.ExitRefused, "another name with --out")
		peer(t, append(create, "--replace")...).Want(t, cli.ExitRefused, "another name with --out")
		if clitest.Read(t, prefix+".key") != string(key) {
			t.Errorf("%s: the key was replaced", name)
		}
	}

	// An Ed25519 key that has its certificate is for TLS.
	template := new(x509.Certificate)
	write(prefix+".key", pkcs8)
	write(prefix+".crt", pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: must(x509.CreateCertificate(rand.Reader, template, template, public, private))}))
	peer(t, append(create, "--replace")...).Want(t, cli.ExitOK)
}
