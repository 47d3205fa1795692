package node

import (
	"errors"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"grapevine/block"
	"grapevine/block/sig"
	"grapevine/chain"
	"grapevine/genesis"
	"grapevine/ordering"
)

// soloChain is the state of a chain with one orderer, as the owner of a key sees it.
type soloChain struct {
	facts string
	key   sig.Key
	state *chain.State
}

// soloChains returns states of a chain whose first block replaces its only orderer.
func soloChains(t *testing.T) (*genesis.Genesis, []soloChain) {
	first, second := sig.NewKey([32]byte{1}), sig.NewKey([32]byte{2})
	g, err := genesis.New(genesis.Genesis{
		ChainID: "test", Admission: genesis.Admission{Type: "open"}, Ordering: genesis.Ordering{Type: "solo", Orderer: genesis.PeerID(first.Public())},
		Administrators: genesis.Administrators{Keys: []string{genesis.PeerID(first.Public())}, Threshold: 1},
	})
	if err != nil {
		t.Fatal(err)
	}
	empty := chain.New(chain.FromGenesis(g))
	change := chain.SignedChange{Change: chain.Change{Steps: []chain.Step{{Action: chain.AddOrderer, Key: second.Public()}, {Action: chain.RemoveOrderer, Key: first.Public()}}}}
	change.Sign(first, g.ID())
	txs := []*block.Tx{change.Tx(first, g.ID())}
	checked, err := empty.Rules().Check(block.New(first.SignHeader(empty.Draft(time.Now().UnixNano(), first.Public(), txs)), txs), chain.Verified{})
	if err != nil {
		t.Fatal(err)
	}
	replaced, err := empty.Apply(checked, func(block.ID) (uint64, error) { return 0, nil })
	if err != nil {
		t.Fatal(err)
	}
	later := block.Tip{Height: 2, ID: block.ID{2}}
	return g, []soloChain{
		{"empty orders", first, empty}, {"orders", first, empty.WithTip(later)}, {"orders", second, replaced.WithTip(later)},
		{"empty follows", second, empty}, {"follows", second, empty.WithTip(later)}, {"follows", first, replaced},
		{"ordersNext", second, replaced},
	}
}

// The test tries every combination of the facts. The first row counts whose facts all hold.
func TestWhatFollowsFromTheLock(t *testing.T) {
	locks := [][2]string{
		{"noHome", "begins a lock"},
		{"damaged", "fails"},
		{"unused", "uses the file"},
		{"foreign", "uses the file"}, // which NewSolo refuses
		{"newChain empty", "creates the file"},
		{"follows", "begins a lock"},
		{"ordersNext", "begins a lock"},
		{"reset", "begins a lock"},
		{"", "signs nothing"},
	}
	g, chains := soloChains(t)
	for _, c := range chains {
		for _, home := range []string{"noHome", "missing", "unused", "foreign", "damaged"} {
			for _, flags := range []string{"", "newChain", "reset", "newChain reset"} {
				facts := strings.Fields(c.facts + " " + home + " " + flags)
				want := func(rows [][2]string) string {
					return rows[slices.IndexFunc(rows, func(row [2]string) bool {
						return !slices.ContainsFunc(strings.Fields(row[0]), func(fact string) bool { return !slices.Contains(facts, fact) })
					})][1]
				}
				n := &Node{cfg: Config{Genesis: g, Key: c.key, NewChain: slices.Contains(facts, "newChain"), ResetLock: slices.Contains(facts, "reset")}}
				prepareLock(t, n, home)
				if got := lockOutcome(n, c.state); got != want(locks) {
					t.Errorf("%v: the solo orderer %s, want: it %s", facts, got, want(locks))
				}
			}
		}
	}
}

func TestVerifyNamesANewlyAppointedOrderer(t *testing.T) {
	g, chains := soloChains(t)
	for _, c := range chains {
		found, err := Config{Genesis: g, Key: c.key}.verifyLock(t.TempDir()+"/"+lockFile, true, c.state)
		if err != nil || strings.Contains(found, "has just become") != (c.facts == "ordersNext") {
			t.Errorf("%s: %q, %v", c.facts, found, err)
		}
	}
}

func prepareLock(t *testing.T, n *Node, home string) {
	if home != "noHome" {
		n.cfg.Dir = t.TempDir()
	}
	var err error
	switch path := n.path(lockFile); home {
	case "unused":
		err = ordering.CreateLock(path, n.cfg.Genesis.ID())
	case "foreign":
		err = ordering.CreateLock(path, block.ID{1})
	case "damaged":
		err = os.WriteFile(path, []byte("damaged"), 0o600)
	}
	if err != nil {
		t.Fatal(err)
	}
}

func lockOutcome(n *Node, state *chain.State) string {
	_, before := os.Stat(n.path(lockFile))
	lock, err := n.openLock(state)
	switch _, after := os.Stat(n.path(lockFile)); {
	case errors.Is(err, ordering.ErrNoLock):
		return "signs nothing"
	case err != nil || lock == nil:
		return "fails"
	case before == nil:
		return "uses the file"
	case after == nil:
		return "creates the file"
	}
	return "begins a lock"
}
