package dissemination

import (
	"math"
	"testing"
	"time"

	"grapevine/block"
	"grapevine/dissemination/message"
	"grapevine/p2p/wire"
)

// Reconciliation brings the leader a transaction that gossip has lost. A faulty orderer cannot prevent that.

// asksFor reports whether the peer requests a transaction that a neighbour's inventory shows.
func (d *harness) asksFor(from wire.PeerID) bool {
	sent := d.receive(from, &message.Inventory{High: math.MaxUint64, Hashes: []uint64{1}})
	return len(find[*message.Want](sent, from)) > 0
}

// A header at a great height, which the orderer can renew at any time, does not make a peer believe that it is behind. Most neighbours do.
func TestProposedHeightsStopNoReconciliation(t *testing.T) {
	runHarness(t, func(d *harness) {
		d.orderer = d.severalOrderers(toBFT)[3]
		d.driver.inLoop(func(l *loop, _ time.Time) { l.prefer("a"); l.prefer("b"); l.prefer("c") })
		d.states[block.ID{}] = d.ledger.State().WithTip(block.Tip{Height: 1<<40 - 1})
		d.receive("a", announce(d.distantBlock(1<<40), 0))
		if d.driver.HighestSigned() != 1<<40-1 || !d.asksFor("b") {
			t.Errorf("the highest header proves height %d, and the peer requests nothing", d.driver.HighestSigned())
		}
		for _, p := range []wire.PeerID{"a", "b", "c"} {
			d.receive(p, &message.Tip{Height: 1000})
		}
		if !d.driver.view.isBehind() {
			t.Error("the peer compares pools although all neighbours are far ahead")
		}
	})
}

// Honest neighbours relay proposed blocks above the next height. They do not thereby confirm a faulty orderer's claim to be far ahead.
func TestRelayedProposalsStopNoReconciliation(t *testing.T) {
	runHarness(t, func(d *harness) {
		d.orderer = d.severalOrderers(toBFT)[3]
		d.driver.inLoop(func(l *loop, _ time.Time) { l.prefer("a"); l.prefer("b"); l.prefer("c") })
		ahead := d.blockOn(d.block(d.txs(1)).Tip(), d.txs(1))
		for _, p := range []wire.PeerID{"a", "b", "c"} {
			d.receive(p, announce(ahead, 0))
		}
		d.receive("a", &message.Tip{Height: 1000})
		if !d.asksFor("b") {
			t.Error("the peer requests nothing")
		}
	})
}

// A neighbour always has another transaction, and answers just in time. Other neighbours are asked too.
func TestSlowNeighbourStopsNoReconciliation(t *testing.T) {
	runHarness(t, func(d *harness) {
		d.severalOrderers(toBFT)
		d.driver.inLoop(func(l *loop, _ time.Time) { l.prefer("a"); l.prefer("b") })
		txs := d.txs(5)
		for i := range txs {
			d.asksFor("a")
			time.Sleep(1500 * time.Millisecond) // virtual
			if d.asksFor("b") {
				return
			}
			d.receive("a", &message.Txs{Txs: txs[i:][:1]})
			d.receive("a", &message.Txs{})
		}
		t.Error("the other neighbour is never asked")
	})
}

// In a running chain most neighbours are often a block ahead. They do not thereby confirm a faulty orderer's claim to be far ahead.
func TestSmallLagConfirmsNoClaim(t *testing.T) {
	runHarness(t, func(d *harness) {
		d.severalOrderers(toBFT)
		d.driver.inLoop(func(l *loop, _ time.Time) { l.prefer("a"); l.prefer("b"); l.prefer("c") })
		d.receive("a", &message.Tip{Height: 1000})
		d.receive("b", &message.Tip{Height: d.ledger.Tip().Height + 1})
		if !d.asksFor("b") {
			t.Error("the peer requests nothing")
		}
		if d.driver.view.isCatchingUp(CatchupGap) {
			t.Error("the peer postpones old blocks and transaction IDs")
		}
	})
}
