package change

import (
	"crypto/ed25519"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"grapevine/block"
	"grapevine/block/sig"
	"grapevine/chain"
	"grapevine/genesis"
	"grapevine/internal/text/keytext"
)

func TestListNeverTakesASecretInSilence(t *testing.T) {
	dir, other := t.TempDir(), sig.Generate().Public()
	secret := sig.Generate().Public() // a seed that is also a valid public key, as half of them are
	if err := sig.CreateKey(filepath.Join(dir, "shop.key"), sig.NewKey(secret)); err != nil {
		t.Fatal(err)
	}
	first := genesis.PeerID(sig.Generate().Public()) + "\n"
	for _, c := range []struct{ list, refusal, warning string }{
		{first + secret.String() + "\n", "line 2 has the private key of " + dir + "/shop.key", ""},
		{first + strings.ToUpper(secret.String()) + " # shop\n", "line 2 has the private key", ""},
		{first + "\n" + other.String() + "\n", "", "in line 3,"},
		{first + other.String() + " # shop\n", "", "in line 2,"},
		{first + "# " + other.String() + "\n", "", ""},
	} {
		path := filepath.Join(dir, "list")
		if err := os.WriteFile(path, []byte(c.list), 0o644); err != nil {
			t.Fatal(err)
		}
		var warnings strings.Builder
		_, listErr := ReadList("writer-file", path, &warnings)
		_, _, administratorErr := ReadAdministrators("administrator", []string{path}, &warnings)
		for _, err := range []error{listErr, administratorErr} {
			if text := fmt.Sprint(err); (err != nil) != (c.refusal != "") || !strings.Contains(text, c.refusal) || len(keytext.FindHex(text)) > 0 {
				t.Errorf("%q: got %v, want %q", c.list, err, c.refusal)
			}
		}
		if got := warnings.String(); c.warning == "" && got != "" || c.warning != "" && strings.Count(got, c.warning) != 2 {
			t.Errorf("%q: the warnings are %q, want %q", c.list, got, c.warning)
		}
	}
}

func TestKeyInOpenSSHCommentIsIgnoredWithAWarning(t *testing.T) {
	own, _ := genesis.ParsePublicKey(sshLine)
	other := sig.Generate().Public()
	for comment, warns := range map[string]bool{
		"replaces " + genesis.PeerID(other): true, "root@" + other.String(): true, other.String(): true,
		genesis.PeerID(own): false, own.String(): false, "# " + genesis.PeerID(other): false, "me@host": false,
	} {
		var warnings strings.Builder
		ids, err := parseList("writer-file", "list", []byte("# ours\n"+sshLine+" "+comment+"\n"), &warnings)
		if err != nil || len(ids) != 1 || ids[0] != genesis.PeerID(own) {
			t.Errorf("%q: got %v, %v, want only the OpenSSH key", comment, ids, err)
		}
		got := warnings.String()
		if isWarning := strings.Count(got, "\n") == 1 && strings.Contains(got, "in line 2 ") && strings.Contains(got, "comment is ignored"); warns && !isWarning || !warns && got != "" {
			t.Errorf("%q: the warnings are %q", comment, got)
		}
	}
}

// A key file may have comments, and is then also a valid list.
func TestEditedKeyFileIsNotPublished(t *testing.T) {
	secret := sig.Generate().Public().String()
	for _, text := range []string{secret + " # Alice\n", "# Alice\n" + secret + "\n", "\uFEFF" + secret + "\r\n# " + strings.Repeat("x", 200)} {
		dir := t.TempDir()
		key, list := filepath.Join(dir, "alice.key"), filepath.Join(dir, "list")
		if err := errors.Join(os.WriteFile(key, []byte(text), 0o600), os.WriteFile(list, []byte("# ours\n"+secret+" # Alice\n"), 0o644)); err != nil {
			t.Fatal(err)
		}
		for _, path := range []string{key, list} {
			_, listErr := ReadList("writer-file", path, io.Discard)
			_, _, administratorErr := ReadAdministrators("administrator", []string{path}, io.Discard)
			for _, err := range []error{listErr, administratorErr} {
				if !strings.Contains(fmt.Sprint(err), "has the private key of "+key) {
					t.Errorf("%s, with the key file %.80q: got %v", path, text, err)
				}
			}
		}
	}
}

// If such a file counted as a key file, one administrator would get the rights that were meant for several.
func TestKeyFileHidesNoOtherAdministrator(t *testing.T) {
	newKey := func() string {
		_, key, _ := ed25519.GenerateKey(nil)
		der, _ := x509.MarshalPKCS8PrivateKey(key)
		return string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der}))
	}
	other := genesis.PeerID(sig.Generate().Public())
	for text, isRefused := range map[string]bool{other + " # Bob\n" + newKey(): true, newKey() + newKey(): true, "# replaces " + other + "\n" + newKey(): false} {
		path := filepath.Join(t.TempDir(), "administrators")
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		if ids, _, err := ReadAdministrators("administrator", []string{path}, io.Discard); (err != nil) != isRefused || isRefused && !strings.Contains(err.Error(), "and other keys") {
			t.Errorf("%q: got %v, %v", text, ids, err)
		}
	}
}

func TestMistypedIDCanBeRemovedButNotAdded(t *testing.T) {
	ids := []string{genesis.PeerID(block.PublicKey{2})} // no point of the curve
	if _, err := ParseNewIDs("add-writer", ids); err == nil || !strings.Contains(err.Error(), ids[0]+" is mistyped") {
		t.Errorf("adding it: %v", err)
	}
	if _, err := ParseIDs("remove-writer", ids); err != nil {
		t.Errorf("removing it: %v", err)
	}
}

func TestChangeSaysWhoCanStillRead(t *testing.T) {
	for _, c := range []struct {
		permissioned bool
		steps        []chain.Step
		want         string
	}{
		{true, []chain.Step{step(chain.RemoveOrderer, 1)}, "remains a member, and can still read the chain: to end that, propose --remove " + id(1)},
		{true, []chain.Step{step(chain.RemoveOrderer, 1), step(chain.RemoveMember, 1)}, id(1) + " is then no member"},
		{true, []chain.Step{step(chain.RemoveOrderer, 2)}, id(2) + " is then no member"},
		{true, []chain.Step{step(chain.RemoveMember, 1)}, id(1) + " remains an orderer"},
		{false, []chain.Step{step(chain.RemoveOrderer, 2)}, "since admission is open: --exclude " + id(2)},
	} {
		rules := fourOrderers(keys(9), 1)
		rules.Permissioned, rules.Members = c.permissioned, keys(1)
		if notes := strings.Join(New(rules, WithThresholds(c.steps, rules)).Notes(rules), "\n"); !strings.Contains(notes, c.want) {
			t.Errorf("%v: the notes are %q, want %q", c.steps, notes, c.want)
		}
	}
}

// An administrator who signs without a node knows only the rules of the genesis.
func TestChangeOfUnknownRulesSaysWhoMayStillRead(t *testing.T) {
	c := New(fourOrderers(keys(9), 1), []chain.Step{step(chain.RemoveOrderer, 1), step(chain.RemoveOrderer, 2), step(chain.Exclude, 2)})
	if notes := c.Notes(nil); len(notes) != 1 || !strings.Contains(notes[0], id(1)+" can still read the chain if") {
		t.Errorf("the notes are %q", notes)
	}
}
