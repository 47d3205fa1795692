package node_test

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/block"
	"grapevine/internal/home/founders"
	"grapevine/node"
)

// Three of four orderers get new homes from their deployment while the fourth, which has the chain, is down. They begin no second chain,
// and report why they wait. When the fourth returns, they fetch its chain.
func TestLargeEmptyOrderersBeginNoSecondChain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newRaftNetwork(t, 4, 4)
		defer w.stop()
		first := w.tx("the first")
		w.commit(3, first, time.Minute)
		for i := range 4 {
			w.stopNode(i)
		}
		for i := range 3 {
			w.restart(i, func(c *node.Config) {
				home(t, c)
				if err := founders.Write(c.Dir, w.genesis.Ordering.PeerIDs()); err != nil {
					t.Fatal(err)
				}
			})
		}
		time.Sleep(20 * time.Second)
		w.submit(0, w.tx("of a second chain"))
		time.Sleep(40 * time.Second)
		for i, n := range w.nodes[:3] {
			if err := n.Ready(); n.Tip().Height > 0 || err == nil || !strings.Contains(err.Error(), string(w.nodes[3].ID())) {
				t.Fatalf("orderer %d is at height %d, and its readiness is %v", i, n.Tip().Height, err)
			}
		}
		w.restart(3, func(*node.Config) {})
		w.waitFor(2*time.Minute, "all have the first chain", func() bool { return w.committedEverywhere([]*block.Tx{first}) })
	})
}
