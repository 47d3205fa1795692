package dissemination

import (
	"slices"
	"testing"
	"time"

	"grapevine/block"
	"grapevine/dissemination/message"
)

// A faulty orderer gives its block to most orderers with the ID list, so that none of them has shards, and announces it to this peer as
// shards. The others seal it and go on. Then the faulty one stops voting, and the chain needs this peer.

// withhold returns a sealed block for whose shards the peer waits in vain, and the orderers.
func (d *harness) withhold() (*block.Block, orderers) {
	set := d.severalOrderers(toBFT)
	b := d.propose(set[3], d.txsOfSize(4, 10_000)...)
	d.receive("a", announceShards(b, 0))
	d.receive("b", set.seal(b, 0, 1, 3))
	d.receive("b", &message.Tip{Height: b.Height})
	return b, set
}

// The shards of other proposed blocks are no progress, for which catch-up would wait.
func TestProposalsPostponeNoCatchup(t *testing.T) {
	runCodedHarness(t, func(d *harness) {
		b, _ := d.withhold()
		txs := d.txsOfSize(20, 10_000)
		for i := range 4 {
			other := d.blockOn(b.Tip(), txs[i:])
			code := other.Code().Body
			d.receive("a", announceShards(other, 0))
			d.deliverData("a", other, code, code.DataLeaves()-1)
			time.Sleep(time.Second) // virtual
			if len(find[*message.GetRange](d.settle(), "b")) > 0 {
				return
			}
		}
		t.Error("catch-up does not request the sealed block")
	})
}

// An orderer does not depend on catch-up, whose requests a faulty neighbour can delay. Its pulls bring the ID list.
func TestOrdererPullsTheListOfAWithheldBlock(t *testing.T) {
	runCodedHarness(t, func(d *harness) {
		b, set := d.withhold()
		voter := d.connect(set[0])
		d.driver.inLoop(func(l *loop, _ time.Time) { l.core.SetPullHeaders(true) })
		listed := announce(b)
		listed.Complete, listed.Pulled = true, true
		if len(find[*message.Fetch](d.receive(voter, listed), "")) > 0 {
			t.Error("an orderer can interrupt shards that are not overdue")
		}
		time.Sleep(time.Second) // virtual
		d.settle()
		d.driver.inLoop(func(l *loop, now time.Time) { l.core.PullFrom(now, voter) })
		if pull := find[*message.Pull](d.settle(), voter)[0]; slices.Contains(pull.Known, b.ID()) {
			t.Error("the pull leaves out the block")
		}
		if len(find[*message.Fetch](d.receive("c", listed), "")) > 0 {
			t.Error("a member that is no orderer can interrupt shards")
		}
		for _, m := range find[*message.Fetch](d.receive(voter, listed), voter) {
			d.receive(voter, &message.FetchReply{RequestID: m.RequestID, Block: b.ID(), Indexes: m.Indexes, Txs: b.Txs})
		}
		if d.ledger.Tip() != b.Tip() {
			t.Error("the orderer does not get the block")
		}
		d.wantNoCharge()
	})
}
