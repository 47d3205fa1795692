package recovery

import (
	"errors"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"grapevine/api/apipb"
	"grapevine/block"
	"grapevine/internal/admin/change"
	"grapevine/internal/text/errkind"
	"grapevine/internal/text/textfile"
)

// Without a key nothing changes. With one, the chain continues after the last signed block, and a repeated run reports the same height.
func TestLostOrderersAreReplaced(t *testing.T) {
	inNetwork(t, 1, func(n *network) {
		signer := n.member(2)
		signer.signed = n.propose(signer.state, 0)
		signer.log = []*block.Block{signer.signed}
		o, start := Options{Add: n.public(4), Keys: []change.Key{}}, time.Now()
		res, err := n.run(o)
		if _, statErr := os.Stat(n.file); err != nil || res.Height != 0 || statErr == nil || signer.frozen || time.Since(start) > 0 {
			t.Fatalf("a run without a key has the result %+v, %v, after %v", res, err, time.Since(start))
		}
		o.Keys = nil
		for range 2 {
			n.recovers(o, signer.signed)
		}
		if r := n.member(4).state.Rules(); len(r.Orderers) != 3 || r.Threshold != 2 || !r.IsOrderer(n.keys[4].Public()) {
			t.Errorf("the next rules are %+v", r)
		}
	})
}

// Orderers that run are not replaced, and those that could seal blocks by themselves only if they are declared destroyed.
func TestOrderersThatMayRun(t *testing.T) {
	inNetwork(t, 1, func(n *network) {
		n.heard = []*apipb.Orderer{{PeerId: n.id(0), Reachable: true, LastHeard: 1}}
		n.refuses(Options{}, n.id(0)+" runs", "Add the address of its API to --api")
		n.refuses(Options{Destroyed: n.public(0, 1)}, n.id(0)+" runs")
		n.heard = nil
		n.refuses(Options{Destroyed: n.public(2)}, "this orderer answers at member-2")
		n.refuses(Options{Removed: n.public(2)}, "has not halted")
		n.refuses(Options{Keys: []change.Key{{Key: n.keys[2]}}}, "no administrator")
		all := n.members
		n.members = append(slices.Clone(all), &fakeMember{n: n, index: 1, state: all[0].state, chain: all[0].chain})
		n.refuses(Options{}, "3 of 4 orderers answer", "peer chain propose")
		n.members = all[1:]
		n.refuses(Options{}, "could continue ordering blocks", "--destroyed")
		if all[1].frozen {
			t.Error("an orderer is frozen")
		}
	})
}

// Administrators pass the file on by e-mail, or give several keys to one run.
func TestSeveralAdministrators(t *testing.T) {
	inNetwork(t, 3, func(n *network) { n.recovers(Options{Keys: n.administrators[1:]}) })
	inNetwork(t, 3, func(n *network) {
		for i, key := range []int{0, 1} {
			res, err := n.run(Options{Keys: n.administrators[key : key+1]})
			if err != nil || res.Height != 0 || n.member(3).frozen != (i == 1) {
				t.Fatalf("after %d signatures the result is %+v, %v", i+1, res, err)
			}
		}
		written, err := os.ReadFile(n.file)
		if err != nil {
			t.Fatal(err)
		}
		text := string(written)
		wrapped := regexp.MustCompile(`.{60}`).ReplaceAllString(text, "$0\n")
		for name, c := range map[string]struct{ text, fault string }{
			"of Windows":    {"\uFEFF" + strings.ReplaceAll(text, "\n", "\r\n"), ""},
			"quoted":        {"Alice wrote:\n> " + strings.ReplaceAll(wrapped, "\n", "\n> ") + "\nPlease sign.", ""},
			"of PowerShell": {"\xFF\xFE{\x00", "UTF-16"},
			"cut off":       {text[:len(text)/2], "get the file again"},
			"newer":         {`{"future": 1, "version": 2}`, "upgrade"},
			"empty":         {"{}", "version 0"},
		} {
			r, err := decodeState([]byte(c.text))
			if err == nil {
				again, _ := r.encode()
				if c.fault != "" || string(again) != text {
					t.Errorf("%s: the file is read as %s", name, again)
				}
			} else if c.fault == "" || !strings.Contains(err.Error(), c.fault) {
				t.Errorf("%s: the error is %v, want %q", name, err, c.fault)
			}
		}
		for start, isValid := range map[string]bool{text[:len(text)/2]: true, "name,id\n": false} {
			large := filepath.Join(t.TempDir(), "large")
			rest := map[bool]string{true: text[len(text)/2:], false: "\x00"}[isValid] // a wrong file is not read so far
			if err := os.WriteFile(large, []byte(start+strings.Repeat(" ", textfile.MaxSmall)+rest), 0o644); err != nil {
				t.Fatal(err)
			}
			if _, err := readState(large); (err == nil) != isValid || err != nil && !strings.Contains(err.Error(), "get the file again") {
				t.Errorf("a large file that begins with %.20q: %v", start, err)
			}
		}
		n.recovers(Options{Keys: n.administrators[2:]})
	})
}

// An interrupted recovery continues from its file. A key seals the same blocks again, and no others for the same set of orderers.
func TestAKeySealsOneRecovery(t *testing.T) {
	inNetwork(t, 1, func(n *network) {
		for _, m := range n.members {
			m.submitErr = errors.New("interrupted")
		}
		if _, err := n.run(Options{}); err == nil {
			t.Fatal("no member has the blocks, and the recovery is complete")
		}
		for _, m := range n.members {
			m.submitErr = nil
		}
		first := n.file
		n.file += ".second"
		if _, err := n.run(Options{Add: n.public(4)}); !errors.Is(err, errkind.ErrRefused) || !strings.Contains(err.Error(), "has sealed another recovery") {
			t.Errorf("the error for a second recovery is %v", err)
		}
		n.file = first
		n.recovers(Options{})
	})
}

// A change that removes and adds one key is invalid in a block. So it is refused before any orderer is frozen.
func TestLostOrdererIsNamedAsANewOne(t *testing.T) {
	inNetwork(t, 1, func(n *network) {
		n.refuses(Options{Add: n.public(0, 4)}, "has this key already")
		if n.member(3).frozen {
			t.Error("an orderer is frozen")
		}
	})
}
