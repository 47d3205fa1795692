package node_test

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/chain"
	"grapevine/genesis"
	"grapevine/node"
)

// commitLarge commits blocks of which each takes a second on a link of 250 kbit/s.
func (w *testNetwork) commitLarge(blocks int) {
	w.t.Helper()
	for range blocks {
		w.commit(0, w.tx(strings.Repeat("x", 30_000)), time.Minute)
	}
}

// wantNoFork watches for a time that the first node appends only blocks of another one, and that this one does not halt.
func (w *testNetwork) wantNoFork(other int, watch time.Duration) {
	w.t.Helper()
	for end := time.Now().Add(watch); time.Now().Before(end); time.Sleep(time.Second) {
		tip := w.nodes[0].Tip()
		if b, err := w.nodes[other].Block(tip.Height); err == nil && b.ID() != tip.ID {
			w.t.Fatalf("there is a second block at height %d of %d", tip.Height, w.nodes[other].Tip().Height)
		}
		if err := w.nodes[other].Ready(); err != nil && strings.Contains(err.Error(), "halted") {
			w.t.Fatal(err)
		}
	}
}

// The only orderer is restored from its key, without a flag. Half of its peers report no blocks, and it takes long to fetch its appointment.
func TestSoakRestoredOrdererPassesAnOldAppointment(t *testing.T) {
	for name, wasOneOfTwo := range map[string]bool{"one of two before": true, "appointed again": false} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var w *testNetwork
				steps := []chain.Step{{Action: chain.RemoveOrderer, Key: nodeKey(1).Public()}}
				if wasOneOfTwo {
					w = newNetworkOnLinks(t, 2, 250_000, raftOrdering(2), func(int, *node.Config) {})
					defer w.stop()
					w.commitLarge(60)
					w.commit(0, w.change(0, append(steps, chain.Step{Action: chain.SetOrdererThreshold, Value: 1})...), time.Minute)
				} else {
					w = newNodesOnLinks(t, 2, 250_000, func(_ int, c *node.Config) { home(t, c) })
					defer w.stop()
					w.commit(0, w.change(0, chain.Step{Action: chain.AddOrderer, Key: nodeKey(1).Public()}, chain.Step{Action: chain.RemoveOrderer, Key: nodeKey(0).Public()}), time.Minute)
					w.commitLarge(60)
					w.commit(0, w.change(1, append(steps, chain.Step{Action: chain.AddOrderer, Key: nodeKey(0).Public()})...), time.Minute)
				}
				w.commitLarge(10)
				w.stopNode(0)
				w.stopNode(1)
				w.restart(1, func(*node.Config) {}) // it now answers pulls with no headers, as it does for old blocks
				defer w.claim(nodeKey(50), 1, 0, nil, 1)()
				time.Sleep(10 * time.Second)
				w.restart(0, func(c *node.Config) { c.Dir, c.Bootstrap = t.TempDir(), append(w.nodes[1].Addrs(), w.claimant()) })
				w.submit(0, w.tx("pending"))
				w.wantNoFork(1, 2*time.Minute)
				if got, want := w.nodes[0].Tip(), w.nodes[1].Tip(); got != want {
					t.Errorf("the orderer is at height %d of %d: %v", got.Height, want.Height, w.nodes[0].Ready())
				}
			})
		})
	}
}

// claimant returns the address of the peer that claim runs with the key of node 50.
func (w *testNetwork) claimant() string {
	return w.linkConfig(50).Listen[0] + "/p2p/" + genesis.PeerID(nodeKey(50).Public())
}
