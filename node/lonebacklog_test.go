package node_test

import (
	"testing"
	"testing/synctest"
	"time"

	"grapevine/block"
	"grapevine/block/sig"
	"grapevine/dissemination/message"
	"grapevine/node"
)

// A faulty orderer wishes for a high round, and sends a backlog to one correct follower only. A few blocks would hold it.
func TestSoakBFTBacklogOfOneFollowerForcesNoChange(t *testing.T) {
	withLonePushes(t, func(w *testNetwork, _ []int, push func(...*block.Tx) int) {
		own, backlog := sig.NewKey([32]byte{66}), []*block.Tx(nil)
		for i := range uint64(15_000) {
			backlog = append(backlog, own.SignTx(w.genesis.ID(), block.TxFields{Nonce: i, Expiry: 5000}))
		}
		if changes := w.nodes[push(backlog...)].ReplicaStatus().BFT.Changes; len(changes) > 0 {
			w.t.Errorf("a correct leader is replaced: %v", changes)
		}
	})
}

// The leader's pool stays full of later transactions of the same sender. It still includes the one that a follower hands to it.
func TestLargeBFTLaterTransactionsDoNotTakeTheOwedPlace(t *testing.T) {
	wantCommitBesideAFullPool(t, 20, fillingSender)
}

// A faulty orderer that never leads sends the leader, within its share of the pool, transactions of which a block holds only one.
func TestSoakBFTBacklogOfAFaultyOrdererForcesNoChange(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o, order := bftOrderers()
		w := newNetworkConfigured(t, 4, o, func(_ int, c *node.Config) { c.Cutter.PreferredBytes = 4 << 10 })
		defer w.stop()
		w.awaitReady()
		leader, own := order[0], sig.NewKey([32]byte{66})
		for i := range uint64(200) {
			tx := own.SignTx(w.genesis.ID(), block.TxFields{Nonce: i, Expiry: 5000, Payload: make([]byte, 3<<10)})
			w.nodes[order[3]].SendMessage(w.nodes[leader].ID(), &message.Txs{Txs: []*block.Tx{tx}, Pushed: true})
		}
		time.Sleep(8 * time.Second)
		if changes := w.nodes[order[1]].ReplicaStatus().BFT.Changes; len(changes) > 0 {
			t.Errorf("correct leaders are replaced: %v", changes)
		}
	})
}
