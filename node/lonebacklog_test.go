package node_test

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/block"
	"grapevine/block/sig"
	"grapevine/dissemination/message"
	"grapevine/internal/bft"
	"grapevine/node"
)

// A faulty orderer wishes for a high round, and sends a backlog to one correct follower only. A few blocks would hold it.
func TestSoakBFTBacklogOfOneFollowerForcesNoChange(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, f, order := withScriptedOrderer(t, 3, nil)
		defer w.stop()
		w.commit(4, w.tx("the first"), time.Minute)
		time.Sleep(2 * time.Second)
		leader, own := w.producer(), sig.NewKey([32]byte{66})
		follower := order[(slices.Index(order, leader)+2)%3]
		f.send(bft.Vote{Kind: bft.Wish, Height: w.nodes[f.index].Tip().Height + 1, Round: 1000})
		var backlog []*block.Tx
		for i := range uint64(15_000) {
			backlog = append(backlog, own.SignTx(w.genesis.ID(), block.TxFields{Nonce: i, Expiry: 5000}))
		}
		for part := range slices.Chunk(backlog, 250) {
			w.nodes[f.index].SendMessage(w.nodes[follower].ID(), &message.Txs{Txs: part, Pushed: true})
			time.Sleep(5 * time.Millisecond)
		}
		time.Sleep(4 * time.Second)
		if changes := w.nodes[follower].ReplicaStatus().BFT.Changes; len(changes) > 0 {
			t.Errorf("a correct leader is replaced: %v", changes)
		}
	})
}

// The leader's pool stays full of later transactions of the same sender. It still includes the one that a follower hands to it.
func TestLargeBFTLaterTransactionsDoNotTakeTheOwedPlace(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const poolTxs = 20
		o, order := bftOrderers()
		leader, sender := order[0], sig.NewKey([32]byte{71})
		w := newNetworkConfigured(t, 4, o, func(i int, c *node.Config) {
			if c.Cutter.MaxTxs = 2; i == leader {
				c.PoolMaxTxs = poolTxs
			}
		})
		defer w.stop()
		w.awaitReady()
		tx, begin := sender.SignTx(w.genesis.ID(), block.TxFields{Expiry: 9000, Payload: []byte("of a follower")}), time.Now()
		for i := 0; !w.committedEverywhere([]*block.Tx{tx}); i++ {
			for count, _ := w.nodes[leader].Pending(); count < poolTxs; count++ {
				w.nonce++
				w.nodes[leader].Offer(time.Now(), []*block.Tx{sender.SignTx(w.genesis.ID(), block.TxFields{Nonce: w.nonce, Expiry: 9000})})
			}
			if i == 0 {
				w.submit(order[1], tx)
			}
			if time.Sleep(100 * time.Microsecond); time.Since(begin) > 5*time.Second {
				break
			}
		}
		if changes := w.nodes[order[1]].ReplicaStatus().BFT.Changes; len(changes) > 0 || time.Since(begin) > time.Second {
			t.Errorf("the transaction has waited for %v; the leader changes are %v", time.Since(begin), changes)
		}
	})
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
