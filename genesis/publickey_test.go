package genesis

import (
	"slices"
	"strings"
	"testing"

	"grapevine/block/sig"
)

func TestListsTakeEveryFormOfAKeyButNoSecret(t *testing.T) {
	// The keys of RFC 8410, section 10.1, and of the first test of RFC 8032.
	const pem = "-----BEGIN PUBLIC KEY-----\r\nMCowBQYDK2VwAyEAGb9ECWmEzf6FQbrBZ9w7lshQhqowtrbLDFw4rXAxZuE=\r\n-----END PUBLIC KEY-----\r\n"
	const ssh = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAINdamAGCsQq31Uv+08lkBzoO4XLz2qYjJa8CGmj3B1Ea at work, #2\n"
	a, b := sig.NewKey([32]byte{1}).Public(), sig.NewKey([32]byte{2}).Public()
	ids, err := ParsePeers([]byte(pem + ssh + a.String() + ", " + PeerID(b)))
	var got []string
	for _, id := range ids {
		key, _ := ParsePeerID(id)
		got = append(got, key.String()[:8])
	}
	if want := []string{"19bf4409", "d75a9801", a.String()[:8], b.String()[:8]}; err != nil || !slices.Equal(got, want) {
		t.Errorf("got the keys %v, %v, want %v", got, err, want)
	}
	if got, err := ParsePeers([]byte(strings.ReplaceAll(pem, "\r\n", " # alice\r\n"))); err != nil || !slices.Equal(got, ids[:1]) {
		t.Errorf("a PEM block with comments has %v, %v", got, err)
	}
	for text, want := range map[string]string{
		a.String() + "\n": "private key",
		strings.ReplaceAll(pem, "PUBLIC", "PRIVATE"): "private key",
		pem + a.String() + "\n" + PeerID(a):          "line 5: " + PeerID(a) + " is in line 4",
		pem[:40]:                                     "line 1",
	} {
		if _, err := ParsePeers([]byte(text)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got %v, want %q", text, err, want)
		}
	}
}
