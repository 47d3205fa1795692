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

// A faulty orderer wishes for a high round, and sends a transaction to one correct orderer only. That one must not complain before the
// leader has seen the transaction.
func TestLargeBFTFaultyOrdererForcesNoChange(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, f, order := withScriptedOrderer(t, 3, nil)
		defer w.stop()
		w.commit(4, w.tx("the first"), time.Minute)
		time.Sleep(2 * time.Second)
		const attempts = 6
		own, changes := sig.NewKey([32]byte{66}), 0
		for i := range attempts {
			leader := w.producer()
			follower := order[(slices.Index(order, leader)+2)%3] // a correct one
			f.send(bft.Vote{Kind: bft.Wish, Height: w.nodes[f.index].Tip().Height + 1, Round: 1000})
			lone := own.SignTx(w.genesis.ID(), block.TxFields{Nonce: uint64(i), Expiry: 5000})
			w.nodes[f.index].SendMessage(w.nodes[follower].ID(), &message.Txs{Txs: []*block.Tx{lone}, Pushed: true})
			time.Sleep(4 * time.Second)
			if w.producer() != leader {
				changes++
			}
		}
		if changes > 0 {
			t.Errorf("%d of %d transactions of the faulty orderer have deposed a correct leader; the reasons at one orderer: %v",
				changes, attempts, w.nodes[order[0]].ReplicaStatus().BFT.Changes)
		}
	})
}

// The leader's clients keep its pool full. It still includes one that a follower hands to it.
func TestLargeBFTLeaderWithAFullPoolIsNotReplaced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const poolTxs = 200
		o, order := bftOrderers()
		leader := order[0]
		w := newNetworkConfigured(t, 4, o, func(i int, c *node.Config) {
			if c.Cutter.MaxTxs = 2; i == leader {
				c.PoolMaxTxs = poolTxs
			}
		})
		defer w.stop()
		w.awaitReady()
		tx, begin := w.tx("of a follower"), time.Now()
		for i := 0; !w.committedEverywhere([]*block.Tx{tx}); i++ {
			for count, _ := w.nodes[leader].Pending(); count < poolTxs; count++ {
				w.nonce++
				filler := sig.NewKey([32]byte{71}).SignTx(w.genesis.ID(), block.TxFields{Nonce: w.nonce, Expiry: 9000})
				w.nodes[leader].Offer(time.Now(), []*block.Tx{filler})
			}
			if i == 0 {
				w.submit(order[1], tx)
			}
			if time.Sleep(100 * time.Microsecond); time.Since(begin) > time.Second {
				t.Fatal("the transaction is left out for a whole time-out")
			}
		}
		if w.producer() != leader {
			t.Error("the leader is replaced")
		}
	})
}
