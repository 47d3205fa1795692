package change

import (
	"bytes"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"grapevine/block"
	"grapevine/block/sig"
	"grapevine/chain"
	"grapevine/genesis"
)

func TestChangeFile(t *testing.T) {
	one, two := sig.NewKey([32]byte{1}), sig.NewKey([32]byte{2})
	newChange := func(value uint64, keys ...sig.Key) *File {
		c := &File{block.ID{7}, chain.SignedChange{Change: chain.Change{Rules: 3, Steps: []chain.Step{{Action: chain.SetMaxTxBytes, Value: value}}}}}
		for _, k := range keys {
			c.Sign(k, c.Network)
		}
		return c
	}
	text := string(newChange(1000, one).encode())
	begin := strings.Index(text, "-----BEGIN")
	for name, c := range map[string]struct {
		text    string
		signers int
	}{
		"as written":           {text, 1},
		"of Windows":           {"\uFEFF" + strings.ReplaceAll(text, "\n", "\r\n"), 1},
		"without a comment":    {text[begin:], 1},
		"without a last line":  {strings.TrimSpace(text), 1},
		"with an empty line":   {strings.ReplaceAll(text, "\n", "\n\n"), 1},
		"forwarded":            {"> " + strings.ReplaceAll(text, "\n", "\n>> "), 1},
		"indented":             {strings.ReplaceAll(text, "\n", "\n\t"), 1},
		"two copies in a file": {text + string(newChange(1000, two).encode()), 2},
		"wrapped at a space":   {strings.Replace(text, "Network: ", "Network: \n", 1), 1},
		"wrapped within words": {regexp.MustCompile(`.{72}`).ReplaceAllString(text, "$0\r\n"), 1},
		"quoted and wrapped":   {strings.ReplaceAll(strings.Replace(text, "Network: ", "Network:\n", 1), "\n", "\u00A0\n>\u00A0"), 1},
		"with comments":        {strings.ReplaceAll(text, "\n", "\n# for Bob\n"), 1},
		"unsigned":             {string(newChange(1000).encode()), 0},
	} {
		got, err := decode([]byte(c.text))
		if err != nil || got.Network != (block.ID{7}) || len(got.Signatures) != c.signers || !bytes.Equal(got.Change.Bytes(), newChange(1000).Change.Bytes()) {
			t.Errorf("%s: got %+v, %v", name, got, err)
		}
	}
	forged := newChange(1000, one)
	forged.Change.Steps[0].Value++
	for name, c := range map[string]struct{ text, says string }{
		"empty":           {"", "no complete change"},
		"cut off":         {text[:len(text)-10], "no complete change"},
		"of PowerShell":   {"\xFF\xFE-\x00-\x00", "UTF-16"},
		"another network": {strings.Replace(text, "Network: 07", "Network: 08", 1), "does not match the change"},
		"no network":      {strings.Replace(text, "Network: 07", "Net: 07", 1), `"Network: ID"`},
		"an edited step":  {string(forged.encode()), "does not match the change"},
		"a line is lost":  {regexp.MustCompile(`(?m)^\S{64}\n(\S+\n-----END)`).ReplaceAllString(text, "$1"), "damaged, as if a line were lost: get the file again"},
		"two changes":     {text + string(newChange(1001).encode()), "copies of one change"},
		"other content":   {strings.ReplaceAll(text, pemType, "CERTIFICATE"), "no complete change"},
	} {
		if got, err := decode([]byte(c.text)); err == nil || !strings.Contains(err.Error(), c.says) {
			t.Errorf("%s: got %+v, %v: want an error that says %q", name, got, err, c.says)
		}
	}
}

func TestDamagedCopyOfAChangeIsReported(t *testing.T) {
	c := &File{block.ID{7}, chain.SignedChange{Change: chain.Change{Steps: []chain.Step{{Action: chain.SetMaxTxBytes, Value: 1000}}}}}
	whole, path := strings.Replace(string(c.encode()), "Network: ", "Network:\n", 1), filepath.Join(t.TempDir(), "change.pem")
	c.Sign(sig.NewKey([32]byte{1}), c.Network)
	if err := os.WriteFile(path, []byte(whole+strings.TrimSuffix(string(c.encode()), "--\n")), 0o644); err != nil {
		t.Fatal(err)
	}
	var warnings strings.Builder
	if _, err := Read([]string{path}, &warnings); err != nil || !strings.Contains(warnings.String(), "line 9 is cut off") {
		t.Errorf("got %v, and the warnings %q", err, &warnings)
	}
}

// Each administrator can add a signature, so the change must leave room for all of them.
func TestSizeOfAChange(t *testing.T) {
	c := &File{}
	for i := range 31_500 { // of 33 bytes each
		c.Change.Steps = append(c.Change.Steps, chain.Step{Action: chain.AddMember, Key: block.PublicKey{byte(i), byte(i >> 8)}})
	}
	if err := c.checkSize(1); err != nil {
		t.Error(err)
	}
	if err := c.checkSize(block.MaxSigners * 2); err == nil || !strings.Contains(err.Error(), "make several changes of it") {
		t.Errorf("of a change without room for all signatures it says %v", err)
	}
}

// Where no node can be asked, somebody may sign with the key of no administrator. This must not spoil the file.
func TestSignatureOfNoAdministrator(t *testing.T) {
	one, other := sig.NewKey([32]byte{1}), sig.NewKey([32]byte{2})
	c := &File{block.ID{7}, chain.SignedChange{Change: chain.Change{Steps: []chain.Step{{Action: chain.SetMaxTxBytes, Value: 1000}}}}}
	c.Sign(one, c.Network)
	c.Sign(other, c.Network)
	rules := &chain.Rules{Administrators: []block.PublicKey{one.Public()}, AdministratorThreshold: 1}
	signers, notes := c.ByAdministrators(rules).Signers(), strings.Join(c.Notes(rules), "; ")
	if !slices.Equal(signers, rules.Administrators) || !strings.Contains(notes, "the signature of "+genesis.PeerID(other.Public())+" does not count") {
		t.Errorf("the signers are %v, and the notes %q", signers, notes)
	}
}
