package node_test

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/block"
	"grapevine/block/sig"
	"grapevine/dissemination/message"
	"grapevine/internal/ordering/bft"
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

// withLonePushes starts four orderers, and calls test when they are idle. With push, the faulty one wishes for a high round, and sends
// transactions to one correct follower only, which push returns.
func withLonePushes(t *testing.T, test func(w *testNetwork, order []int, push func(txs ...*block.Tx) (follower int))) {
	synctest.Test(t, func(t *testing.T) {
		w, f, order := withScriptedOrderer(t, 3, nil)
		defer w.stop()
		w.commit(4, w.tx("the first"), time.Minute)
		time.Sleep(2 * time.Second)
		test(w, order, func(txs ...*block.Tx) int {
			follower := order[(slices.Index(order, w.producer())+2)%3]
			f.send(bft.Vote{Kind: bft.Wish, Height: w.nodes[f.index].Tip().Height + 1, Round: 1000})
			for part := range slices.Chunk(txs, 250) {
				w.nodes[f.index].SendMessage(w.nodes[follower].ID(), &message.Txs{Txs: part, Pushed: true})
				time.Sleep(5 * time.Millisecond)
			}
			time.Sleep(4 * time.Second)
			return follower
		})
	})
}

// A correct orderer that alone has a transaction must not complain before the leader has seen it.
func TestLargeBFTFaultyOrdererForcesNoChange(t *testing.T) {
	withLonePushes(t, func(w *testNetwork, order []int, push func(...*block.Tx) int) {
		const attempts = 6
		own, changes := sig.NewKey([32]byte{66}), 0
		for i := range attempts {
			leader := w.producer()
			if push(own.SignTx(w.genesis.ID(), block.TxFields{Nonce: uint64(i), Expiry: 5000})); w.producer() != leader {
				changes++
			}
		}
		if changes > 0 {
			w.t.Errorf("%d of %d transactions of the faulty orderer have deposed a correct leader; the reasons at one orderer: %v",
				changes, attempts, w.nodes[order[0]].ReplicaStatus().BFT.Changes)
		}
	})
}

// The leader's clients keep its pool full. It still includes one that a follower hands to it.
func TestLargeBFTLeaderWithAFullPoolIsNotReplaced(t *testing.T) {
	wantCommitBesideAFullPool(t, 200, sig.NewKey([32]byte{72}))
}

// fillingSender signs the transactions with which wantCommitBesideAFullPool fills the pool.
var fillingSender = sig.NewKey([32]byte{71})

// wantCommitBesideAFullPool keeps the leader's pool full, and submits a transaction of a sender to a follower. It must be committed within
// a time-out, by the same leader.
func wantCommitBesideAFullPool(t *testing.T, poolTxs int, sender sig.Key) {
	synctest.Test(t, func(t *testing.T) {
		o, order := bftOrderers()
		leader := order[0]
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
				w.nodes[leader].Offer(time.Now(), []*block.Tx{fillingSender.SignTx(w.genesis.ID(), block.TxFields{Nonce: w.nonce, Expiry: 9000})})
			}
			if i == 0 {
				w.submit(order[1], tx)
			}
			if time.Sleep(100 * time.Microsecond); time.Since(begin) > time.Second {
				t.Fatal("the transaction is left out for a whole time-out")
			}
		}
		if changes := w.nodes[order[1]].ReplicaStatus().BFT.Changes; len(changes) > 0 || w.producer() != leader {
			t.Errorf("the leader is replaced: %v", changes)
		}
	})
}
