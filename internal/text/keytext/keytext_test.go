package keytext

import (
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/elliptic"
	"crypto/x509"
	"encoding/hex"
	"encoding/pem"
	"errors"
	"strings"
	"testing"

	"golang.org/x/crypto/ssh"

	"grapevine/block"
	"grapevine/internal/test/testkit"
)

func pemText(kind string, der []byte) string {
	return string(pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der}))
}

var (
	seed    = [32]byte{7}
	private = ed25519.NewKeyFromSeed(seed[:])
	public  = block.PublicKey(private[32:])
	pkcs8   = pemText("PRIVATE KEY", testkit.Must(x509.MarshalPKCS8PrivateKey(private)))
	openSSH = string(pem.EncodeToMemory(testkit.Must(ssh.MarshalPrivateKey(private, "comment"))))
	pkix    = pemText("PUBLIC KEY", testkit.Must(x509.MarshalPKIXPublicKey(private.Public())))
	line    = string(ssh.MarshalAuthorizedKey(testkit.Must(ssh.NewPublicKey(private.Public()))))
)

func TestEveryFormHasTheSameKey(t *testing.T) {
	for _, text := range []string{hex.EncodeToString(seed[:]), pkcs8, openSSH, "Bag Attributes\n" + pkcs8, pemText("CERTIFICATE", nil) + pkcs8,
		"\uFEFF  " + strings.ReplaceAll(pkcs8, "\n", "\n  "), strings.ReplaceAll(openSSH, "\n", "\r\n")} {
		if got, err := Seed([]byte(text)); got != seed || err != nil || !IsPrivate([]byte(text)) {
			t.Errorf("%q: got the seed %x, %v", text, got, err)
		}
	}
	if got, err := Seed([]byte("\uFEFF# shop\r\n\r\n" + hex.EncodeToString(seed[:]) + " # secret\r\n")); got != seed || err != nil {
		t.Errorf("with comments: got the seed %x, %v", got, err)
	}
	for _, text := range []string{public.String(), strings.ToUpper(public.String()), pkix, line, strings.TrimSpace(line) + " at work"} {
		if got, recognized, err := Public(text); got != public || !recognized || err != nil {
			t.Errorf("%q: got the public key %s, %v, %v", text, got, recognized, err)
		}
	}
	for _, text := range []string{pkix, line} {
		_, err := Seed([]byte(text))
		if e, ok := errors.AsType[*NoSecret](err); !ok || e.Public != public || e.Encrypted {
			t.Errorf("%q as a private key: got %v, want its public key", text, err)
		}
	}
}

// OpenSSL and release 0.4.0 skip an indented block, so a peer must not get another identity from it.
func TestKeyThatIsSetAsideDoesNotCount(t *testing.T) {
	old := pemText("PRIVATE KEY", testkit.Must(x509.MarshalPKCS8PrivateKey(ed25519.NewKeyFromSeed(make([]byte, 32)))))
	for _, prefix := range []string{" ", "> "} {
		if got, err := Seed([]byte(prefix + old + pkcs8)); got != seed || err != nil {
			t.Errorf("after %q: got the seed %x, %v", prefix, got, err)
		}
	}
}

func TestOtherKeysAreRefusedWithoutBeingQuoted(t *testing.T) {
	other := testkit.Must(ecdsa.GenerateKey(elliptic.P256(), nil))
	for text, want := range map[string]string{
		pemText("PRIVATE KEY", testkit.Must(x509.MarshalPKCS8PrivateKey(other))):         "no Ed25519 key",
		pemText("PUBLIC KEY", testkit.Must(x509.MarshalPKIXPublicKey(other.Public()))):   "no Ed25519 public key",
		string(ssh.MarshalAuthorizedKey(testkit.Must(ssh.NewPublicKey(other.Public())))): "ecdsa-sha2-nistp256",
		pemText("ENCRYPTED PRIVATE KEY", seed[:]):                                        "passphrase",
		pemText("OPENSSH PRIVATE KEY", seed[:]):                                          "damaged",
		pkcs8[:60]:                                                                       "cut off",
		string(testkit.Must(x509.MarshalPKCS8PrivateKey(private))):                       "DER",
		pemText("CERTIFICATE", seed[:]):                                                  "CERTIFICATE, and no key",
		"PuTTY-User-Key-File-3: ssh-ed25519":                                             "puttygen",
		line[:40]:                                                                        "incomplete",
		line + line:                                                                      "want one key",
		"":                                                                               "want 64",
	} {
		if _, err := Seed([]byte(text)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got %v, want %q", text, err, want)
		}
	}
	for _, digits := range []string{"02" + strings.Repeat("0", 62), "01" + strings.Repeat("0", 62)} { // no point, and one of small order
		if _, recognized, err := Public(digits); !recognized || err == nil || strings.Contains(err.Error(), digits) {
			t.Errorf("%s: got %v, %v, want an error without the digits", digits, recognized, err)
		}
	}
}

func TestExcerptHidesTheBodyOfAPEMKey(t *testing.T) {
	if got := Excerpt("MC4CAQAwBQYDK2VwBCIEINTuctv5E1hK1bbY8fdp+K06/nwoy/HU++CXqI9EdVhC"); got != "…" {
		t.Errorf("the excerpt is %q", got)
	}
}
