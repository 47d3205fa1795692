package change

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"grapevine/block"
	"grapevine/block/sig"
	"grapevine/chain"
	"grapevine/genesis"
)

// The threshold of the administrators follows their number, and a higher one that they have chosen stays.
func TestThresholdFollowsTheAdministrators(t *testing.T) {
	for _, c := range []struct{ count, threshold, growth, want int }{
		{1, 1, 1, 2}, {2, 2, 1, 2}, {3, 2, 1, 3}, {4, 3, -1, 2}, {2, 2, -1, 1}, {3, 3, -1, 2}, {5, 5, 1, 5}, {5, 4, -1, 4},
	} {
		rules, s := fourOrderers(keys(11, 12, 13, 14, 15)[:c.count], c.threshold), step(chain.AddAdministrator, 20)
		if c.growth < 0 {
			s = step(chain.RemoveAdministrator, 11)
		}
		next, err := rules.Preview(&New(rules, WithThresholds([]chain.Step{s}, rules)).Change)
		if err != nil || next.AdministratorThreshold != c.want {
			t.Errorf("%+v: the next rules are %+v, %v", c, next, err)
		}
	}
}

// A change of the administrators is submitted only if each new one and a quorum of the next ones have signed it. A block has only the
// signatures of the present ones, as every release requires.
func TestNextAdministratorsProveTheirKeys(t *testing.T) {
	var all []Key
	for i := range 4 {
		all = append(all, Key{Key: sig.NewKey([32]byte{byte(i)})})
	}
	slices.SortFunc(all, func(a, b Key) int { return strings.Compare(a.Public().String(), b.Public().String()) })
	add := chain.Step{Action: chain.AddAdministrator, Key: all[3].Public()}
	remove := func(i int) chain.Step { return chain.Step{Action: chain.RemoveAdministrator, Key: all[i].Public()} }
	for name, c := range map[string]struct {
		administrators, signers int
		steps                   []chain.Step
		missing                 int // the key whose signature is needed; 0: none
	}{
		"the only one is replaced":    {1, 1, []chain.Step{add, remove(0)}, 3},
		"a second one is added":       {1, 1, []chain.Step{add}, 3},
		"a lost key is replaced":      {3, 2, []chain.Step{add, remove(2)}, 3},
		"a signer is removed":         {3, 2, []chain.Step{remove(0)}, 2},
		"the threshold rises to all":  {3, 2, []chain.Step{{Action: chain.SetAdministratorThreshold, Value: 3}}, 2},
		"the administrators are kept": {3, 2, []chain.Step{step(chain.AddMember, 7)}, 0},
	} {
		rules := fourOrderers([]block.PublicKey{all[0].Public(), all[1].Public(), all[2].Public()}[:c.administrators], c.signers)
		file := New(rules, WithThresholds(c.steps, rules))
		if err := file.SignWith(all[:c.signers], rules); err != nil {
			t.Fatal(err)
		}
		if c.missing > 0 {
			if err := file.CheckAdministrators(rules); err == nil || !strings.Contains(err.Error(), genesis.PeerID(all[c.missing].Public())) {
				t.Errorf("%s: the error is %v", name, err)
			}
			if err := file.SignWith(all[c.missing:c.missing+1], rules); err != nil {
				t.Fatal(err)
			}
		}
		read, err := decode(file.encode())
		if err == nil {
			_, err = rules.Amend(read.ByAdministrators(rules))
		}
		if err != nil || read.CheckAdministrators(rules) != nil {
			t.Errorf("%s: with all signatures the errors are %v and %v", name, err, file.CheckAdministrators(rules))
		}
	}
}

// The error for a file of administrators names what is wrong with it, and not the mode that a key file would need.
func TestFaultyFileOfAdministrators(t *testing.T) {
	path := filepath.Join(t.TempDir(), "ids.txt")
	for text, want := range map[string]string{"\xFF\xFE1\x002\x00": "UTF-16", id(1) + "\n" + id(2)[:40]: "line 2", "": "no peer ID"} {
		if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
		if _, _, err := ReadAdministrators("administrator", []string{path}, t.Output()); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("the error is %v, want %q", err, want)
		}
	}
}
