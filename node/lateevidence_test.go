package node_test

import (
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/block"
	"grapevine/chain"
	"grapevine/node"
)

// commitAt submits a transaction to a node, and waits until that node has the next block.
func (w *testNetwork) commitAt(i int, tx *block.Tx) {
	w.t.Helper()
	height := w.nodes[i].Tip().Height
	w.submit(i, tx)
	w.waitFor(time.Minute, "the node has the next block", func() bool { return w.nodes[i].Tip().Height > height })
}

func newNetworkOnDisk(t *testing.T, n int) *testNetwork {
	return newTestNetwork(t, n, func(i int, c *node.Config) {
		if c.Dir = t.TempDir(); i == 0 {
			home(t, c)
		}
	})
}

// A node is behind, and has evidence against the orderer that it knows. The others have replaced that orderer, and have never halted.
func TestEvidenceAgainstAReplacedOrdererDoesNotHoldANodeThatIsBehind(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newNetworkOnDisk(t, 3)
		defer w.stop()
		former := w.configs[0].Key
		w.commit(1, w.tx("the first"), time.Minute)
		w.stopNode(2)
		w.commitAt(1, w.change(0, chain.Step{Action: chain.RemoveOrderer, Key: former.Public()}, chain.Step{Action: chain.AddOrderer, Key: w.configs[1].Key.Public()}))
		w.commitAt(1, w.tx("by the second orderer"))
		signed := func(payload string) block.SignedHeader {
			return former.SignHeader(chain.AtGenesis(w.genesis).Draft(time.Now().UnixNano(), former.Public(), []*block.Tx{w.tx(payload)}))
		}
		if err := os.WriteFile(filepath.Join(w.configs[2].Dir, "evidence"), chain.Equivocation(signed("a"), signed("b")).Encode(), 0o644); err != nil {
			t.Fatal(err)
		}
		w.restart(2, func(*node.Config) {})
		w.waitFor(2*time.Minute, "the node catches up", func() bool { return w.nodes[2].Tip() == w.nodes[1].Tip() && w.nodes[2].Ready() == nil })
	})
}

// A node was away when the network halted, so that it cannot judge the evidence when it connects. It halts after it has caught up.
func TestANodeThatCatchesUpWithAHaltedNetworkHalts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newNetworkOnDisk(t, 3)
		defer w.stop()
		w.stopNode(2)
		for _, payload := range []string{"a", "b", "c"} {
			w.commitAt(1, w.tx(payload))
		}
		w.announce(1, w.forge(1, 2, w.configs[0].Key))
		w.waitFor(time.Minute, "the others halt", func() bool { return w.nodes[0].Ready() != nil && w.nodes[1].Ready() != nil })
		w.restart(2, func(*node.Config) {})
		w.waitUntilHalted("halted at height 3")
	})
}
