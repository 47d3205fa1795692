// Package keytext parses Ed25519 keys in the forms that OpenSSL and OpenSSH write, and in hexadecimal digits. It is for the packages
// that read key files and lists of keys.
package keytext

import (
	"bytes"
	"crypto/ed25519"
	"crypto/x509"
	"encoding/hex"
	"encoding/pem"
	"errors"
	"fmt"
	"regexp"
	"strings"

	"github.com/oasisprotocol/curve25519-voi/curve"
	"golang.org/x/crypto/ssh"

	"grapevine/block"
)

const remedy = "create one with peer key new --file FILE, openssl genpkey -algorithm ed25519, or ssh-keygen -t ed25519"

// NoSecret is the error for a key file from which only the public key can be read.
type NoSecret struct {
	Public    block.PublicKey
	Encrypted bool // the file has the private key, and a passphrase protects it
}

func (e *NoSecret) Error() string {
	if e.Encrypted {
		return "the key has a passphrase: remove it from a copy with ssh-keygen -p -f FILE; administrators can use ssh-agent instead"
	}
	return "this is a public key: name the file with the private key"
}

// Seed returns the secret seed in the text of a key file: 64 hexadecimal digits, PKCS #8 in PEM, or OpenSSH's private key format.
// Its errors quote nothing of the text.
func Seed(text []byte) ([32]byte, error) {
	if IsHex(text) {
		seed, _ := hex.DecodeString(string(bytes.TrimSpace(text)))
		return [32]byte(seed), nil
	}
	b, _ := pem.Decode(text)
	if b != nil && strings.HasSuffix(b.Type, "PRIVATE KEY") {
		return pemSeed(b)
	}
	if public, recognized, err := foreignPublic(string(text)); err != nil {
		return [32]byte{}, err
	} else if recognized {
		return [32]byte{}, &NoSecret{Public: public}
	}
	return [32]byte{}, errors.New("want 64 hexadecimal digits, or an Ed25519 key in PEM or OpenSSH form: put a good copy back")
}

// IsHex reports whether a text has 64 hexadecimal digits, and nothing else but white space around them.
func IsHex(text []byte) bool {
	raw, err := hex.DecodeString(string(bytes.TrimSpace(text)))
	return err == nil && len(raw) == 32
}

// IsPrivate reports whether a text has the form of a file with a private key.
func IsPrivate(text []byte) bool {
	return IsHex(text) || bytes.Contains(text, []byte("PRIVATE KEY-----"))
}

func pemSeed(b *pem.Block) ([32]byte, error) {
	if b.Type == "ENCRYPTED PRIVATE KEY" {
		return [32]byte{}, errors.New("the key has a passphrase: write a copy without it with openssl pkey -in FILE -out COPY")
	}
	key, err := ssh.ParseRawPrivateKey(pem.EncodeToMemory(b))
	if locked, ok := errors.AsType[*ssh.PassphraseMissingError](err); ok && locked.PublicKey != nil {
		public, err := FromSSH(locked.PublicKey)
		if err != nil {
			return [32]byte{}, err
		}
		return [32]byte{}, &NoSecret{Public: public, Encrypted: true}
	}
	switch key := key.(type) {
	case ed25519.PrivateKey:
		return [32]byte(key.Seed()), nil
	case *ed25519.PrivateKey:
		return [32]byte(key.Seed()), nil
	case nil:
		return [32]byte{}, fmt.Errorf("the private key is damaged, or is no Ed25519 key (%w): put a good copy back, or %s", err, remedy)
	}
	return [32]byte{}, fmt.Errorf("this is no Ed25519 key: %s", remedy)
}

// Public parses a public key: 64 hexadecimal digits, a PEM block, or a line of OpenSSH. If the text has none of these forms, recognized
// is false and the error is nil.
func Public(text string) (key block.PublicKey, recognized bool, err error) {
	if !IsHex([]byte(text)) {
		return foreignPublic(text)
	}
	raw, _ := hex.DecodeString(strings.TrimSpace(text))
	var point curve.EdwardsPoint
	if _, err := point.SetCompressedY((*curve.CompressedEdwardsY)(raw)); err != nil || point.IsSmallOrder() {
		// The digits may be a secret, so the error does not repeat them.
		return key, true, errors.New("the 64 hexadecimal digits are no Ed25519 public key: compare them with what peer key show prints")
	}
	return block.PublicKey(raw), true, nil
}

// nextKey matches the next item of a list in the comment of an OpenSSH key: another such key, or a comma and a peer ID or hexadecimal key.
var nextKey = regexp.MustCompile(`AAAAC3NzaC1lZDI1NTE5|,\s*(12D3KooW|[[:xdigit:]]{64})`)

// foreignPublic is Public for the forms of OpenSSL and OpenSSH.
func foreignPublic(text string) (key block.PublicKey, recognized bool, err error) {
	if b, rest := pem.Decode([]byte(text)); b != nil && b.Type == "PUBLIC KEY" {
		parsed, _ := x509.ParsePKIXPublicKey(b.Bytes)
		if public, ok := parsed.(ed25519.PublicKey); ok {
			return block.PublicKey(public), true, onlyOne(rest)
		}
		return key, true, fmt.Errorf("the PEM block has no Ed25519 public key: %s", remedy)
	}
	if !IsSSH(text) {
		return key, false, nil
	}
	parsed, comment, _, rest, err := ssh.ParseAuthorizedKey([]byte(text))
	if err != nil {
		return key, true, errors.New("the OpenSSH public key is incomplete: want the whole line of a file such as id_ed25519.pub")
	}
	if nextKey.MatchString(comment) {
		return key, true, errors.New("another key follows the OpenSSH public key, and would count as its comment: give each key its own line or flag")
	}
	if key, err = FromSSH(parsed); err == nil {
		err = onlyOne(rest)
	}
	return key, true, err
}

func onlyOne(rest []byte) error {
	if len(bytes.TrimSpace(rest)) > 0 {
		return errors.New("more text follows the public key: want one key")
	}
	return nil
}

// IsSSH reports whether a text begins like a public key of OpenSSH.
func IsSSH(text string) bool {
	text = strings.TrimSpace(text)
	return strings.HasPrefix(text, "ssh-") || strings.HasPrefix(text, "ecdsa-") || strings.HasPrefix(text, "sk-")
}

// FromSSH converts an Ed25519 key of OpenSSH. It refuses the type of security keys, which sign other bytes than they are given.
func FromSSH(key ssh.PublicKey) (block.PublicKey, error) {
	if key.Type() != ssh.KeyAlgoED25519 {
		return block.PublicKey{}, fmt.Errorf("the key has the type %s, want %s: %s", key.Type(), ssh.KeyAlgoED25519, remedy)
	}
	encoded := key.Marshal() // ends with the key (RFC 8709)
	return block.PublicKey(encoded[len(encoded)-ed25519.PublicKeySize:]), nil
}
