package node_test

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/block"
	"grapevine/chain"
	"grapevine/genesis"
	"grapevine/internal/api/cause"
	"grapevine/internal/test/testapp"
	"grapevine/internal/text/refusal"
	"grapevine/node"
)

// withEachOrdering runs a test in virtual time, with one orderer, and with four of Raft and of BFT.
func withEachOrdering(t *testing.T, test func(*testing.T, genesis.Ordering)) {
	bft := raftOrdering(4)
	bft.Type = "bft"
	for _, o := range []genesis.Ordering{{Type: "solo", Orderer: genesis.PeerID(nodeKey(0).Public())}, raftOrdering(4), bft} {
		t.Run(o.Type, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { test(t, o) })
		})
	}
}

// withAppGenesis returns a genesis that commits to an application's genesis.
func withAppGenesis(t *testing.T, o genesis.Ordering) *genesis.Genesis {
	g, err := genesis.New(genesis.Genesis{
		ChainID: "Test", Ordering: o, Admission: genesis.Admission{Type: "open"}, AppGenesis: strings.Repeat("0", 64),
		Administrators: genesis.Administrators{Keys: []string{genesis.PeerID(administrator.Public())}, Threshold: 1},
	})
	if err != nil {
		t.Fatal(err)
	}
	return g
}

func TestLargeFirstBlockNeedsNoTransaction(t *testing.T) {
	withEachOrdering(t, func(t *testing.T, o genesis.Ordering) {
		g := withAppGenesis(t, o)
		w := newNodesOnLinks(t, 4, usualLink, func(_ int, c *node.Config) { c.Genesis, c.Dir, c.NewChain = g, t.TempDir(), true })
		defer w.stop()
		w.waitFor(10*time.Second, "block 1 has come", func() bool { return w.nodes[3].Tip().Height > 0 })
		time.Sleep(2 * time.Second) // virtual: for the markers of other orderers
		tip := w.nodes[3].Tip()
		if time.Sleep(10 * time.Second); w.nodes[3].Tip() != tip || w.blockAt(1).Txs[0].Kind != block.KindMarker {
			t.Errorf("the height has risen from %d to %d without an idle interval, or block 1 has no marker", tip.Height, w.nodes[3].Tip().Height)
		}
	})
}

// The Cosmos SDK refuses every transaction for good before its first Commit.
func TestApplicationWithAGenesisChecksNothingBeforeBlock1(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := withAppGenesis(t, genesis.Ordering{Type: "solo", Orderer: genesis.PeerID(nodeKey(9).Public())})
		w := newNodesOnLinks(t, 2, usualLink, func(_ int, c *node.Config) { c.Genesis, c.App = g, new(testapp.App) })
		defer w.stop()
		time.Sleep(5 * time.Second) // virtual
		verdicts, err := w.nodes[0].Submit(t.Context(), []*block.Tx{w.nodes[0].NewTx(w.sender, []byte("a"))})
		if err != nil || cause.Code(block.KindPayload, verdicts[0].Err) != refusal.AppUnavailable {
			t.Errorf("the verdict is %v, %v: want that the client retries", verdicts, err)
		}
		if err := w.nodes[0].Ready(); err == nil || !strings.Contains(err.Error(), "block 1") {
			t.Errorf("the readiness is %v", err)
		}
	})
}

func TestLargeIdleBlocksComeAtTheInterval(t *testing.T) {
	const interval = 500 * time.Millisecond
	withEachOrdering(t, func(t *testing.T, o genesis.Ordering) {
		w := newNetworkOrderedBy(t, 5, o)
		defer w.stop()
		grows := func(least, most uint64) {
			t.Helper()
			from := w.nodes[4].Tip().Height
			time.Sleep(10 * interval) // virtual
			if got := w.nodes[4].Tip().Height - from; got < least || got > most {
				t.Errorf("%d blocks in ten intervals, want %d to %d", got, least, most)
			}
		}
		grows(0, 0)
		w.commit(4, w.change(0, chain.Step{Action: chain.SetIdleInterval, Value: uint64(interval.Milliseconds())}), time.Minute)
		before := w.counters()
		grows(5, 10)
		leader := w.producer()
		for height := uint64(2); height <= w.nodes[0].Tip().Height; height++ {
			if b := w.blockAt(height); len(b.Txs) != 1 || b.Producer != nodeKey(leader).Public() {
				t.Errorf("block %d has %d markers, or another leader", height, len(b.Txs))
			}
		}
		for key, count := range w.counters() {
			if strings.Contains(key, "offences") && count > 0 || strings.Contains(key, "round_changes") && count > before[key] {
				t.Errorf("%s: %v", key, count)
			}
		}
		if o.Type != "solo" { // time goes on without the leader
			w.disconnect(leader)
			time.Sleep(6 * time.Second) // virtual
			grows(5, 10)
			w.partition.Store(nil)
		}
		w.commit(4, w.change(1, chain.Step{Action: chain.SetIdleInterval}), time.Minute)
		time.Sleep(2 * time.Second) // virtual: BFT still orders a marker that was under way
		grows(0, 0)
	})
}
