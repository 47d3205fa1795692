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
	"grapevine/internal/test/simlinks"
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
	for ; f.cfg.State().Rules().Number == 0 && time.Since(begin) < time.Minute; time.Sleep(20 * time.Millisecond) {
		lead()
	}
	took := time.Since(begin)
	t.Logf("the change took %v, at height %d; %d of the leader's transactions were left; changes of the leader: %v",
		took, f.cfg.State().Tip.Height, len(own), w.nodes[followers[0]].ReplicaStatus().BFT.Changes)
	if took > 10*time.Second {
		t.Errorf("the leader has postponed its removal for %v with a backlog of %d transactions", took, backlog)
	}
}
