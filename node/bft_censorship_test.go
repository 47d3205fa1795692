package node_test

import (
	"net"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/block"
	"grapevine/block/sig"
	"grapevine/chain"
	"grapevine/dissemination/message"
	"grapevine/internal/ordering/bft"
	"grapevine/internal/test/simlinks"
	"grapevine/internal/test/testkit"
	"grapevine/node"
	"grapevine/ordering"
)

// The faulty leader gives the other orderers a backlog of its own transactions, and commits one of them each 1.2 s. The administrators
// replace it, which is the manual's remedy for such a leader. The change must be committed within 10 s, whatever the backlog.
func TestLargeBFTLeaderCannotPostponeItsRemoval(t *testing.T) {
	synctest.Test(t, func(t *testing.T) { removeLeaderBehindBacklog(t, 30, 16) })
}

// removeLeaderBehindBacklog submits the change to a peer that is the leader's neighbour, and three links from the other orderers. When the
// change reaches the leader, it sends them the same signed change in a number of transactions of its own.
func removeLeaderBehindBacklog(t *testing.T, backlog, copies int) {
	const near, far, origin = 4, 5, 6
	o, order := bftOrderers()
	f, followers := &scriptedOrderer{index: order[0]}, order[1:]
	w := newNetworkConfigured(t, 7, o, func(i int, c *node.Config) {
		if i == f.index {
			c.NewConsensus = func(cfg ordering.ReplicaConfig) (ordering.Consensus, error) { f.cfg = cfg; return f, nil }
		}
	})
	defer w.stop()
	w.awaitReady()
	index := func(a net.Addr) int {
		return slices.Index([]int{0, 1, 2, 3, near, far, origin}, simlinks.Host(a))
	}
	lost := func(from, to net.Addr) bool {
		a, b := min(index(from), index(to)), max(index(from), index(to))
		return b > near && b != a+1 && (a != f.index || b != origin)
	}
	w.partition.Store(&lost)
	w.waitFor(2*time.Minute, "the origin has two neighbours", func() bool { return len(w.nodes[origin].Neighbours()) == 2 })
	time.Sleep(10 * time.Second) // virtual

	push := func(txs ...*block.Tx) {
		for _, i := range followers {
			if !w.nodes[f.index].SendMessage(w.nodes[i].ID(), &message.Txs{Txs: txs, Pushed: true}) {
				t.Fatal("the leader's queue is full")
			}
		}
	}
	var own []*block.Tx
	lastBlock := time.Now()
	lead := func() { // makes a block each 600 ms, and every other one has its oldest transaction
		if time.Since(lastBlock) < 600*time.Millisecond || len(own) == 0 {
			return
		}
		txs := w.floodTx(1, 10)
		if f.cfg.State().Tip.Height%2 == 0 {
			txs, own = own[:1], own[1:]
		}
		b := f.cfg.State().DraftBlock(time.Now().UnixNano(), f.cfg.Key.Public(), txs)
		b, lastBlock = b.WithHeader(f.cfg.Key.SignHeader(b.Header)), time.Now()
		if w.nodes[f.index].SpreadBlock(b) == nil {
			f.voteFor(b)
		}
	}
	for range backlog {
		tx := w.floodTx(0, 31_000)
		own = append(own, tx...)
		push(tx...)
		time.Sleep(25 * time.Millisecond) // virtual
		lead()
	}
	time.Sleep(200 * time.Millisecond) // virtual

	change := w.change(0, chain.Step{Action: chain.AddOrderer, Key: w.configs[near].Key.Public()}, chain.Step{Action: chain.RemoveOrderer, Key: f.cfg.Key.Public()})
	w.censored.Store(&censorship{f.index, change.ID()})
	w.submit(origin, change)
	begin := time.Now()
	time.Sleep(11 * time.Millisecond) // virtual: one link
	var wrapped []*block.Tx
	for i := range copies {
		wrapped = append(wrapped, sig.NewKey([32]byte{67, byte(i)}).SignTx(w.genesis.ID(), change.TxFields))
	}
	push(wrapped...)
	for ; f.cfg.State().Rules().Number == 0 && time.Since(begin) < testkit.LongDeadline; time.Sleep(20 * time.Millisecond) {
		lead()
	}
	took := time.Since(begin)
	t.Logf("the change took %v, at height %d; %d of the leader's transactions were left; changes of the leader: %v",
		took, f.cfg.State().Tip.Height, len(own), w.nodes[followers[0]].ReplicaStatus().BFT.Changes)
	if f.cfg.State().Rules().Number == 0 {
		t.Errorf("the leader has prevented its removal with a backlog of %d transactions", backlog)
	}
	testkit.AtMost(t, "time until the leader is removed", took, 10*time.Second)
}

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
			if time.Sleep(100 * time.Microsecond); time.Since(begin) > testkit.LongDeadline {
				t.Fatal("the transaction is left out")
			}
		}
		testkit.AtMost(t, "time until the transaction is committed", time.Since(begin), time.Second)
		if changes := w.nodes[order[1]].ReplicaStatus().BFT.Changes; len(changes) > 0 || w.producer() != leader {
			t.Errorf("the leader is replaced: %v", changes)
		}
	})
}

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

// floodingMember is the node that floods in these tests. The nodes before it are four correct orderers.
const floodingMember = 4

// newFloodedNetwork returns a full mesh on links of 10 Mbit/s, its leader, and the other orderers.
func newFloodedNetwork(t *testing.T, nodes int) (w *testNetwork, leader int, followers []int) {
	o, order := bftOrderers()
	w = newNetworkOnLinks(t, nodes, 10_000_000, o, func(int, *node.Config) {})
	w.awaitReady()
	w.commit(floodingMember, w.tx("the first"), time.Minute)
	time.Sleep(2 * time.Second) // virtual
	leader = w.producer()
	return w, leader, slices.DeleteFunc(order, func(i int) bool { return i == leader })
}

// floodTx returns a new transaction of one of the member's keys.
func (w *testNetwork) floodTx(sender, size int) []*block.Tx {
	w.nonce++
	key := sig.NewKey([32]byte{66, byte(sender)})
	return []*block.Tx{key.SignTx(w.genesis.ID(), block.TxFields{Nonce: w.nonce, Expiry: 5000, Payload: make([]byte, size)})}
}

// floodBesideClient calls flood every 100 ms for 10 s, while a client submits a transaction to a node each second.
func (w *testNetwork) floodBesideClient(entry int, flood func(step int)) {
	for step := range 100 {
		if flood(step); step%10 == 0 {
			w.submit(entry, w.tx("honest"))
		}
		time.Sleep(100 * time.Millisecond) // virtual
	}
}

// The member sends two followers 8 Mbit/s of transactions in all, and once a second a small one that names no orderer.
func TestSoakBFTFloodThroughFollowersForcesNoChange(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, leader, followers := newFloodedNetwork(t, 5)
		defer w.stop()
		member, route := w.nodes[floodingMember], []uint64{1} // the mark of a retry
		for _, n := range w.nodes[:floodingMember] {
			route = append(route, message.ShortPeerID(n.ID()))
		}
		slices.Sort(route)
		w.floodBesideClient(followers[0], func(step int) {
			small := w.floodTx(9, 10)
			for _, i := range followers[:2] {
				member.SendMessage(w.nodes[i].ID(), &message.Txs{Txs: w.floodTx(i, 50_000), Pushed: true, Orderers: route})
				if step%10 == 0 {
					member.SendMessage(w.nodes[i].ID(), &message.Txs{Txs: small, Pushed: true})
				}
			}
		})
		if changes := w.nodes[leader].ReplicaStatus().BFT.Changes; len(changes) > 0 {
			t.Errorf("correct leaders are replaced: %v", changes)
		}
	})
}

// Downlinks and the member's uplink have ten times the rate of the other uplinks. The member gives each orderer other transactions, more than
// the chain can carry. The first leader has no reason to doubt its links, and is replaced.
func TestLargeBFTLeaderCutsWhatItsUplinkDelivers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, _, followers := newFloodedNetwork(t, 6)
		defer w.stop()
		w.downlink = 10 * w.bandwidth
		for i := range w.nodes {
			if i == floodingMember {
				w.bandwidth = w.downlink
			}
			w.stopNode(i)
			w.restart(i, func(c *node.Config) { c.ListenPacket = w.linkConfig(i).ListenPacket })
			w.bandwidth = w.downlink / 10
			w.awaitReady()
		}
		w.commit(floodingMember, w.tx("after the restarts"), time.Minute)
		first := w.nodes[0].Tip().Height + 1
		w.floodBesideClient(followers[0], func(step int) {
			for i := 0; i < floodingMember && step < 20; i++ {
				for range 4 {
					w.nodes[floodingMember].SendMessage(w.nodes[i].ID(), &message.Txs{Txs: w.floodTx(i, 50_000), Pushed: true})
				}
			}
		})
		last := w.nodes[0].Tip().Height
		for height := first; height <= last; height++ {
			if b := w.blockAt(height); b.Producer != w.blockAt(height-1).Producer && b.BodySize > 240<<10 {
				t.Errorf("block %d is a leader's first, and has %d bytes, which it sends three times", height, b.BodySize)
			}
		}
		if last < first+4 {
			t.Errorf("the chain has only grown from %d to %d blocks", first-1, last)
		}
	})
}
