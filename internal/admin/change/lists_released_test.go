package change

import (
	"crypto/ed25519"
	"crypto/x509"
	"encoding/base64"
	"encoding/hex"
	"encoding/pem"
	"io"
	"regexp"
	"slices"
	"strings"
	"testing"

	"grapevine/block"
	"grapevine/block/sig"
	"grapevine/genesis"
	"grapevine/internal/text/keytext"
)

// The keys of the first test of RFC 8032, and of RFC 8410, section 10.1.
const (
	sshLine  = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAINdamAGCsQq31Uv+08lkBzoO4XLz2qYjJa8CGmj3B1Ea"
	pemLines = "-----BEGIN PUBLIC KEY-----\nMCowBQYDK2VwAyEAGb9ECWmEzf6FQbrBZ9w7lshQhqowtrbLDFw4rXAxZuE=\n-----END PUBLIC KEY-----"
)

func TestLargeListsOfRelease040HaveTheSameKeys(t *testing.T) {
	a, b, last := sig.NewKey([32]byte{1}).Public(), sig.NewKey([32]byte{2}).Public(), genesis.PeerID(sig.NewKey([32]byte{3}).Public())
	keys := []string{"", genesis.PeerID(a), a.String(), strings.ToUpper(a.String()), sshLine, sshLine + " me@host", pemLines}
	tails := []string{"", "Zoë", genesis.PeerID(b), genesis.PeerID(b)[:20], b.String(), b.String() + a.String(), sshLine, pemLines,
		"-----BEGIN", "-----END", "from PuTTY-User-Key-File-3", "BEGIN SSH2 PUBLIC KEY"}
	accepted := 0
	for _, head := range []string{"", "\uFEFF", " \t", `"`, "# ours\n"} {
		for _, key := range keys {
			for _, separator := range []string{"", " ", "\t", ", ", ";", `" '`, "#", " # ", "\u00A0", "\n", "\n\uFEFF"} {
				for _, tail := range tails {
					for _, end := range []string{"\n", "\r\n", "\r"} {
						file := strings.ReplaceAll(head+key+separator+tail+"\n"+last, "\n", end)
						want := releasedList(file)
						if want == nil {
							continue
						}
						accepted++
						if got, err := parseList("writer-file", "list", []byte(file), io.Discard); err != nil || !slices.Equal(got, want) {
							t.Fatalf("%q has %v, %v, and had %v", file, got, err, want)
						}
					}
				}
			}
		}
	}
	if accepted < 4000 {
		t.Errorf("only %d lists were compared", accepted)
	}
}

// releasedList returns the IDs that release 0.4.0 finds in a list of public keys in UTF-8, or nil if it refuses the list. It must not change.
func releasedList(text string) (ids []string) {
	if !strings.Contains(text, "\n") {
		text = strings.ReplaceAll(text, "\r", "\n")
	}
	lines := strings.Split(strings.ReplaceAll(strings.TrimLeft(text, "\uFEFF"), "\n\uFEFF", "\n"), "\n")
	for i := 0; i < len(lines); i++ {
		line, _, _ := strings.Cut(lines[i], "#")
		entries := strings.FieldsFunc(line, func(r rune) bool { return strings.ContainsRune(" \t\r,;\"'", r) })
		if strings.HasPrefix(strings.TrimSpace(line), "ssh-") {
			entries = []string{line}
		} else if first := i; strings.HasPrefix(line, "-----BEGIN") {
			for i+1 < len(lines) && !strings.HasPrefix(lines[i], "-----END") {
				i++
			}
			entries = []string{strings.TrimSpace(strings.Join(lines[first:i+1], "\n"))}
		}
		for _, entry := range entries {
			key, ok := releasedKey(entry)
			if !ok || slices.Contains(ids, genesis.PeerID(key)) {
				return nil
			}
			ids = append(ids, genesis.PeerID(key))
		}
	}
	return ids
}

var releasedNextKey = regexp.MustCompile(`AAAAC3NzaC1lZDI1NTE5|,\s*(12D3KooW|[[:xdigit:]]{64})`)

func releasedKey(text string) (key block.PublicKey, ok bool) {
	if raw, err := hex.DecodeString(strings.TrimSpace(text)); err == nil && len(raw) == len(key) {
		return block.PublicKey(raw), keytext.IsValid(block.PublicKey(raw))
	}
	if b, rest := pem.Decode([]byte(text)); b != nil && b.Type == "PUBLIC KEY" {
		parsed, _ := x509.ParsePKIXPublicKey(b.Bytes)
		public, ok := parsed.(ed25519.PublicKey)
		copy(key[:], public)
		return key, ok && strings.TrimSpace(string(rest)) == ""
	}
	if !strings.HasPrefix(strings.TrimSpace(text), "ssh-") {
		key, err := genesis.ParsePeerID(text)
		return key, err == nil
	}
	fields := strings.FieldsFunc(strings.TrimSpace(text), func(r rune) bool { return r == ' ' || r == '\t' })
	if len(fields) < 2 {
		return key, false
	}
	blob, err := base64.StdEncoding.DecodeString(fields[1])
	raw, isEd25519 := strings.CutPrefix(string(blob), "\x00\x00\x00\x0bssh-ed25519\x00\x00\x00\x20")
	copy(key[:], raw)
	return key, err == nil && isEd25519 && len(raw) == len(key) && !releasedNextKey.MatchString(strings.Join(fields[2:], " "))
}
