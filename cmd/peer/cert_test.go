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
	"grapevine/internal/api/access"
	"grapevine/internal/test/testkit"
)

func TestCertCreateKeepsASigningKeyOfTheSameName(t *testing.T) {
	public, private, _ := ed25519.GenerateKey(nil)
	pkcs8 := pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: testkit.Must(x509.MarshalPKCS8PrivateKey(private))})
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
		"OpenSSH":     pem.EncodeToMemory(testkit.Must(ssh.MarshalPrivateKeyWithPassphrase(private, "", []byte("secret")))),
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
	write(prefix+".crt", pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: testkit.Must(x509.CreateCertificate(rand.Reader, template, template, public, private))}))
	peer(t, append(create, "--replace")...).Want(t, cli.ExitOK)
}

// The log advises peer cert create --replace, without --host.
func TestCertCreateKeepsTheHostsOfTheCertificateThatItReplaces(t *testing.T) {
	prefix := filepath.Join(t.TempDir(), "api")
	for _, step := range []struct{ flags, want string }{
		{"--host a.example.com,192.0.2.7", "a.example.com localhost 192.0.2.7 127.0.0.1 ::1"},
		{"--replace", "a.example.com localhost 192.0.2.7 127.0.0.1 ::1"},
		{"--replace --host b.example.com", "b.example.com localhost 127.0.0.1 ::1"},
	} {
		peer(t, append([]string{"cert", "create", "--out", prefix}, strings.Fields(step.flags)...)...).Want(t, cli.ExitOK)
		if got := strings.Join(newCertResult("", testkit.Must(access.ReadCertificate(prefix+".crt"))).Hosts, " "); got != step.want {
			t.Errorf("%s: got the hosts %s, want %s", step.flags, got, step.want)
		}
	}
}
