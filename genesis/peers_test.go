package genesis

import (
	"slices"
	"strings"
	"testing"
)

func TestParsePeers(t *testing.T) {
	a, b, c := peerID(1), peerID(2), peerID(3)
	want := []string{a, b, c}
	for _, file := range []string{
		a + "\n" + b + "\n" + c + "\n",
		"\uFEFF" + a + "\r\n\r\n" + b + "\r\n " + c,
		"# the bank\n" + a + "  # alice\n\n" + b + "\n" + c,
		`"` + a + "\",\n\"" + b + "\",\n\"" + c + "\"\n",
		a + "\u00A0\n" + b + "\uFEFF" + c,
		a + " # alice\r" + b + " # bob\r" + c + "\n",
		"# ---- BEGIN SSH2 PUBLIC KEY ----\n" + a + "\n" + b + "\n" + c,
		a + ";" + b + ";" + c + "\n",
	} {
		if got, err := ParsePeers([]byte(file)); err != nil || !slices.Equal(got, want) {
			t.Errorf("%q has %q, %v", file, got, err)
		}
	}
	for file, says := range map[string]string{
		"":                                   "no peer ID",
		"# none yet\n":                       "no peer ID",
		"name;peer\nbob;" + b:                "line 1",
		a + "\n\n" + b[1:]:                   "line 3",
		a + "\n" + b + "\n" + a:              "line 3: " + a + " is in line 1 already",
		a + strings.Repeat("x", 1<<20):       "xxx…\" is invalid",
		a + strings.Repeat("ab", 32):         "…\" is invalid",
		"PuTTY-User-Key-File-3: ssh-ed25519": "private key",
		"---- BEGIN SSH2 PUBLIC KEY ----":    "ssh-keygen -i",
		"\x30\x03\x02\x01\x00":               "DER",
		"\xFF\xFE1\x00":                      "UTF-16",
		a + "\nQmYyQSo1c1Ym7orWxLYvCrM2":     "line 2",
	} {
		if got, err := ParsePeers([]byte(file)); err == nil || !strings.Contains(err.Error(), says) {
			t.Errorf("%.200q has %q, %.500v: want an error that says %q", file, got, err, says)
		}
	}
}
