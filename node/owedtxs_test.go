package node_test

import (
	"testing"
	"testing/synctest"
	"time"

	"grapevine/block"
	"grapevine/block/sig"
	"grapevine/node"
)

// All orderers are correct, and the load is far below the capacity. A transaction that is larger than block_preferred_bytes is submitted to the
// busiest peer. It must be committed.
func TestLargeBFTCommitsATransactionAboveThePreferredSize(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o, order := bftOrderers()
		w := newNetworkConfigured(t, 6, o, func(_ int, c *node.Config) { c.Cutter.PreferredBytes = 16 << 10 })
		defer w.stop()
		w.awaitReady()
		var nonce uint64
		tx := func(sender byte, size int) *block.Tx {
			nonce++
			return sig.NewKey([32]byte{70, sender}).SignTx(w.genesis.ID(), block.TxFields{Nonce: nonce, Expiry: 9000, Payload: make([]byte, size)})
		}
		load := func(d time.Duration) { // 150 small transactions a second at node 4, and 50 at node 5
			for end := time.Now().Add(d); time.Now().Before(end); time.Sleep(20 * time.Millisecond) {
				w.submit(4, tx(1, 10), tx(1, 10), tx(1, 10))
				w.submit(5, tx(2, 10))
			}
		}
		load(500 * time.Millisecond)
		large, from := tx(3, 20<<10), w.nodes[4].Tip().Height
		w.submit(4, large)
		load(3 * time.Second)
		if _, bytes := w.nodes[4].Pending(); bytes >= large.Size() {
			t.Errorf("the transaction is left out of %d blocks in 3 s; the leader changes are %v",
				w.nodes[4].Tip().Height-from, w.nodes[order[0]].ReplicaStatus().BFT.Changes)
		}
		if changes := w.nodes[order[0]].ReplicaStatus().BFT.Changes; len(changes) > 0 {
			t.Errorf("correct leaders are replaced: %v", changes)
		}
	})
}
