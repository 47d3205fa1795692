package dissemination

import (
	"slices"
	"testing"
	"time"

	"grapevine/block"
	"grapevine/dissemination/message"
)

func TestOrdererLearnsWhatItsNeighboursHave(t *testing.T) {
	runHarness(t, func(d *harness) {
		d.driver.inLoop(func(l *loop, _ time.Time) { l.isOrderer = true })
		if err := d.driver.Propose(d.t.Context(), d.block(d.txs(1))); err != nil {
			t.Fatal(err)
		}
		d.settle()
		peers := d.driver.Peers()
		changed := peers.Changed()
		peers.Poll()
		if polls := find[*message.Pull](d.settle(), ""); len(polls) != 3 {
			t.Errorf("%d polls, want one for each neighbour", len(polls))
		}
		d.receive("a", &message.Tip{Height: 1})
		if n := peers.Network(); n.Neighbours != 3 || n.Confirmed != 0 {
			t.Errorf("after one answer the view is %+v", n)
		}
		d.receive("b", &message.Tip{Height: 1})
		select {
		case <-changed:
		default:
			t.Error("the orderer is not woken")
		}
		if n := peers.Network(); n.Confirmed != 1 {
			t.Errorf("after two answers the view is %+v", n)
		}
	})
}

// In a fast network several blocks are always on their way. That does not keep a peer from comparing pools.
func TestBlocksInFlightStopNoReconciliation(t *testing.T) {
	runHarness(t, func(d *harness) {
		if err := d.driver.Propose(d.t.Context(), d.block(d.txs(1))); err != nil {
			t.Fatal(err)
		}
		isBehindBy := func(blocks uint64) bool {
			d.driver.inLoop(func(l *loop, now time.Time) { l.noteSigned(now, &block.Header{Height: 1 + blocks}) })
			return d.driver.view.isBehind()
		}
		if isBehindBy(CatchupGap) {
			t.Error("the peer counts as behind although its last block is new")
		}
		if time.Sleep(time.Second); !isBehindBy(CatchupGap) { // virtual
			t.Error("the peer does not count as behind although its last block is old")
		}
	})
}

// What a neighbour has sent directly is in all pools by now. What came by GossipSub may still be on its way, and what a program
// has offered may be in no other pool.
func TestBlockBringsTransactionsThatWereNotBroadcast(t *testing.T) {
	runHarness(t, func(d *harness) {
		d.driver.inLoop(func(l *loop, _ time.Time) { l.isOrderer = true })
		list := d.txs(3)
		d.pool.Offer(time.Now(), list[2:])
		d.receive("a", &message.Txs{Txs: list[:1], Pushed: true})
		d.driver.Validate(d.t.Context(), "b", message.Encode(&message.Txs{Txs: list[:2], Pushed: true}))
		time.Sleep(50 * time.Millisecond) // virtual
		if err := d.driver.Propose(d.t.Context(), d.block(list)); err != nil {
			t.Fatal(err)
		}
		sent := find[*message.Announce](d.settle(), "c")
		if len(sent) != 1 || !slices.Equal(sent[0].PrefillIndexes, []uint32{1, 2}) {
			t.Errorf("the announcements are %+v, want one with the second and third transactions", sent)
		}
	})
}

// A single orderer has stored its block before any request for it arrives. The core needs their number to return to shards.
func TestCoreCountsRequestsForStoredBlocks(t *testing.T) {
	runHarness(t, func(d *harness) {
		b := d.block(d.txs(1))
		if err := d.driver.Propose(d.t.Context(), b); err != nil {
			t.Fatal(err)
		}
		d.receive("a", &message.Fetch{RequestID: 1, Block: b.ID(), Indexes: []uint32{0}})
		served := make(chan uint64, 1)
		d.driver.post(func(l *loop, _ time.Time) { served <- l.core.Stats().Fresh.Served })
		if got := <-served; got != 1 {
			t.Errorf("the core counts %d answered requests, want 1", got)
		}
	})
}
