// Package keytext parses Ed25519 keys in the forms that OpenSSL and OpenSSH write, and in hexadecimal digits. It is for the packages
// that read key files and lists of keys.
package keytext

import (
	"bytes"
	"cmp"
	"crypto/ed25519"
	"crypto/x509"
	"encoding/hex"
	"encoding/pem"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/oasisprotocol/curve25519-voi/curve"
	"golang.org/x/crypto/ssh"

	"grapevine/block"
	"grapevine/internal/text/pemfile"
	"grapevine/internal/text/textfile"
)

const remedy = "create one with peer key new --file FILE, openssl genpkey -algorithm ed25519, or ssh-keygen -t ed25519"

// NoSecret is the error for a key file from which only the public key can be read.
type NoSecret struct {
	Public    block.PublicKey
	Encrypted bool // the file has the private key, and a passphrase protects it
}

func (e *NoSecret) Error() string {
	if e.Encrypted {
		return "the key has a passphrase: remove it from a copy with ssh-keygen -p -f FILE; a peer with key_agent needs the public key instead, FILE.pub"
	}
	return "this is a public key: name the file with the private key"
}

// Seed returns the secret seed in a key file: 64 hexadecimal digits, PKCS #8 in PEM, or OpenSSH's private key format. The file may also have
// comments and certificates. Its errors quote nothing of the file.
func Seed(file []byte) ([32]byte, error) {
	blocks, pemErr := pemfile.Decode(file)
	if key, found := pemfile.PrivateKey(blocks); found {
		return pemSeed(key)
	}
	if err := cmp.Or(CheckFormat(string(file)), pemErr); err != nil {
		return [32]byte{}, err
	}
	decoded, err := textfile.DecodeLines(file)
	if err != nil {
		return [32]byte{}, err
	}
	var text []byte
	for _, line := range textfile.Lines(decoded) {
		text = fmt.Appendln(text, line)
	}
	if IsHex(text) {
		seed, _ := hex.DecodeString(string(bytes.TrimSpace(text)))
		return [32]byte(seed), nil
	}
	switch public, recognized, err := foreignPublic(string(text)); {
	case len(blocks) > 0 && blocks[0].Type != "PUBLIC KEY":
		return [32]byte{}, fmt.Errorf("it has a %s, and no key: name the file with the private key", blocks[0].Type)
	case err != nil:
		return [32]byte{}, err
	case recognized:
		return [32]byte{}, &NoSecret{Public: public}
	}
	return [32]byte{}, errors.New("want 64 hexadecimal digits, or an Ed25519 key in PEM or OpenSSH form: put a good copy back")
}

// CheckFormat returns an error if a text has a key in a format that has to be converted first.
func CheckFormat(text string) error {
	switch {
	case puttyHeader.MatchString(text):
		return errors.New("the key is in PuTTY's format: convert it with puttygen FILE -O private-openssh-new -o COPY")
	case strings.Contains(text, "BEGIN SSH2 PUBLIC KEY"):
		return errors.New("the public key is in the format of RFC 4716: convert it with ssh-keygen -i -f FILE")
	}
	return nil
}

var puttyHeader = regexp.MustCompile(`(?m)^[\s\x{FEFF}>]*PuTTY-User-Key-File-`)

var hexRun = regexp.MustCompile(`[[:xdigit:]]{32,}`)

// FindHex returns the words of 64 hexadecimal digits in a text, in lower case.
func FindHex(text string) []string {
	return slices.DeleteFunc(hexRun.FindAllString(strings.ToLower(text), -1), func(run string) bool { return len(run) != 64 })
}

// pemLine matches a line of a PEM block's body. A peer ID is shorter.
var pemLine = regexp.MustCompile(`\b[[:alnum:]+/]{63,70}\b`)

// Excerpt returns a text that was meant as a public key, for an error. It is short, and lacks digits and Base64 that may be a private key.
func Excerpt(text string) string {
	const maxLength = 200 // enough for an address with a peer ID
	if text = pemLine.ReplaceAllString(hexRun.ReplaceAllString(text, "…"), "…"); len(text) > maxLength {
		return strings.ToValidUTF8(text[:maxLength], "") + "…"
	}
	return text
}

// IsValid reports whether a key can have signatures. About half of all 32 bytes are such a key.
func IsValid(key block.PublicKey) bool {
	var point curve.EdwardsPoint
	_, err := point.SetCompressedY((*curve.CompressedEdwardsY)(&key))
	return err == nil && !point.IsSmallOrder()
}

// IsHex reports whether a text has 64 hexadecimal digits, and nothing else but white space around them.
func IsHex(text []byte) bool {
	raw, err := hex.DecodeString(string(bytes.TrimSpace(text)))
	return err == nil && len(raw) == 32
}

// IsPrivate reports whether a text has the form of a file with a private key.
func IsPrivate(text []byte) bool {
	return IsHex(text) || bytes.Contains(text, []byte("PRIVATE KEY-----")) || puttyHeader.Match(text)
}

func pemSeed(b pemfile.Block) ([32]byte, error) {
	if err := b.CheckUnencrypted(); err != nil {
		return [32]byte{}, err
	}
	key, err := ssh.ParseRawPrivateKey(pem.EncodeToMemory(&b.Block))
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
	if !IsValid(block.PublicKey(raw)) {
		// The digits may be a secret, so the error does not repeat them.
		return key, true, errors.New("the 64 hexadecimal digits are no Ed25519 public key, and may be a private one: compare them with what peer key show prints")
	}
	return block.PublicKey(raw), true, nil
}

// nextKey matches the next item of a list in the comment of an OpenSSH key: another such key, or a comma and a peer ID or hexadecimal key.
// It must match no more than this, since release 0.4.0 accepts all other comments.
var nextKey = regexp.MustCompile(`AAAAC3NzaC1lZDI1NTE5|,\s*(12D3KooW|[[:xdigit:]]{64})`)

// foreignPublic is Public for the forms of OpenSSL and OpenSSH.
func foreignPublic(text string) (key block.PublicKey, recognized bool, err error) {
	if blocks, err := pemfile.Decode([]byte(text)); len(blocks) > 0 && blocks[0].Type == "PUBLIC KEY" {
		parsed, _ := x509.ParsePKIXPublicKey(blocks[0].Bytes)
		if public, ok := parsed.(ed25519.PublicKey); ok {
			_, rest, _ := strings.Cut(text, "-----END PUBLIC KEY-----")
			return block.PublicKey(public), true, cmp.Or(err, onlyOne([]byte(rest)))
		}
		return key, true, fmt.Errorf("the PEM block has no Ed25519 public key: %s", remedy)
	}
	if strings.Contains(text, "-----BEGIN") && !IsSSH(text) {
		return key, true, errors.New("the PEM block is damaged, or has no public key: want what openssl pkey -pubout prints")
	}
	if !IsSSH(text) {
		return key, false, nil
	}
	parsed, comment, _, rest, err := ssh.ParseAuthorizedKey([]byte(strings.TrimSpace(text)))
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
