package node_test

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/block"
	"grapevine/dissemination"
	"grapevine/genesis"
	"grapevine/node"
)

// An appointed orderer is restored from its key, while all other peers run. Its link fails for a minute during the catch-up. Afterwards it
// passes the block that has appointed it, and must not sign there again.
func TestLargeOutageDuringRestoreForksNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newNetworkOnLinks(t, 3, 1e6, genesis.Ordering{Type: "solo", Orderer: genesis.PeerID(nodeKey(0).Public())}, func(int, *node.Config) {})
		defer w.stop()
		large := strings.Repeat("x", 60<<10)
		for range 10 {
			w.commit(0, w.tx(large), time.Minute)
		}
		w.appoint(0, 0, 1)
		last := w.tx(large)
		w.commit(1, last, time.Minute)
		for _, i := range []int{0, 2} { // so that they announce no old headers, which would prove a height
			w.stopNode(i)
			w.restart(i, func(*node.Config) {})
		}
		time.Sleep(5 * time.Second)
		w.stopNode(1)
		w.restart(1, func(c *node.Config) { c.Dir = t.TempDir() })
		w.submit(2, w.tx("waits for the orderer"))
		time.Sleep(2500 * time.Millisecond)
		w.disconnect(1)
		time.Sleep(time.Minute)
		w.partition.Store(nil)
		time.Sleep(time.Minute)
		if !w.committedEverywhere([]*block.Tx{last}) || w.nodes[2].Ready() != nil {
			t.Errorf("the orderer is at height %d: %v", w.nodes[1].Tip().Height, w.nodes[1].Ready())
		}
	})
}

// A peer that loses its link during its first catch-up no longer sees a longer chain, but has not caught up.
func TestLargeOutageDuringCatchUpMakesNoPeerReady(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newNetworkOnLinks(t, 2, 1e6, genesis.Ordering{Type: "solo", Orderer: genesis.PeerID(nodeKey(0).Public())}, func(int, *node.Config) {})
		defer w.stop()
		for range 60 {
			w.commit(0, w.tx(strings.Repeat("x", 15<<10)), time.Minute)
		}
		w.stopNode(1)
		time.Sleep(15 * time.Second)
		w.restart(1, func(c *node.Config) { c.Dir = t.TempDir() })
		time.Sleep(1500 * time.Millisecond)
		w.disconnect(1)
		time.Sleep(time.Minute)
		w.partition.Store(nil)
		w.waitFor(2*time.Minute, "the peer to be ready", func() bool { return w.nodes[1].Ready() == nil })
		if height := w.nodes[1].Tip().Height; height+dissemination.CatchupGap < 60 {
			t.Errorf("the peer is ready at height %d of 60", height)
		}
	})
}
