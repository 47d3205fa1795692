package dissemination

import (
	"testing"

	"grapevine/block"
	"grapevine/chain"
	"grapevine/dissemination/message"
)

// Announcements share a lane and its rate limit with the orderers' votes. A faulty orderer cannot make an honest peer fill that lane.

// invalidOn returns a block whose only transaction has expired.
func (d *harness) invalidOn(parent block.Tip, nonce uint64) *block.Block {
	return d.blockOn(parent, []*block.Tx{d.orderer.SignTx(d.driver.network(), block.TxFields{Nonce: nonce, Expiry: parent.Height})})
}

// countRelays passes the announcements of blocks to the peer, and returns how many of them it relays to at least one neighbour.
func (d *harness) countRelays(next func(i uint64) *block.Block) (relays int) {
	for i := range uint64(40) {
		sent := d.receive("a", announce(next(i), 0))
		relays += min(len(find[*message.Announce](sent, "b"))+len(find[*message.Announce](sent, "c")), 1)
	}
	return relays
}

// An invalid block leaves room for the next one. The peer still relays only a few, and gets the block for which its orderer waits.
func TestFewInvalidProposalsAreRelayed(t *testing.T) {
	runHarness(t, func(d *harness) {
		d.orderer = d.severalOrderers(toBFT)[3]
		if relays := d.countRelays(func(i uint64) *block.Block { return d.invalidOn(d.ledger.Tip(), i) }); relays == 0 || relays > 8 {
			t.Errorf("the peer relays %d invalid blocks of one orderer and height", relays)
		}
		b := d.block(d.txs(1))
		defer d.await(b.ID())()
		if d.receive("b", announce(b, 0)); d.driver.blocks.checked(b.ID()) == nil {
			t.Error("the orderer does not get the block")
		}
		d.wantNoCharge()
	})
}

// A block above the next height may be valid by later rules, so the peer does not remember that it is invalid. Peers must not relay it to
// each other for ever, even if their orderers wait for it.
func TestInvalidProposalDoesNotCirculate(t *testing.T) {
	runHarness(t, func(d *harness) {
		d.orderer = d.severalOrderers(toBFT)[3]
		b := d.invalidOn(d.block(d.txs(1)).Tip(), 0)
		defer d.await(b.ID())()
		if relays := d.countRelays(func(uint64) *block.Block { return b }); relays == 0 || relays > 8 {
			t.Errorf("the peer relays one block %d times", relays)
		}
	})
}

// A neighbour that has a proposed block need not have the chain below it. It still gets the leader's next block at once.
func TestProposalsAheadHideNoBlock(t *testing.T) {
	runHarness(t, func(d *harness) {
		set := d.severalOrderers(toBFT)
		d.orderer = set[3]
		ahead := announce(d.blockOn(d.block(d.txs(1)).Tip(), d.txs(1)), 0)
		ahead.Complete, ahead.Pulled = true, true
		d.receive("a", ahead)
		if sent := d.spread(d.propose(set[0], d.txs(1)...)); len(find[*message.Announce](sent, "a")) != 1 {
			t.Error("the block is not announced to the neighbour")
		}
	})
}

// A change of the rules that no release defines needs no administrator's signature to be unreadable. Orderers that wait for such a block must
// not relay it to each other for ever.
func TestUnknownChangeDoesNotCirculate(t *testing.T) {
	runHarness(t, func(d *harness) {
		d.orderer = d.severalOrderers(toBFT)[3]
		change := d.change(d.ledger.Tip(), chain.Step{Action: 200})
		b := d.block([]*block.Tx{change})
		defer d.await(b.ID())()
		if relays := d.countRelays(func(uint64) *block.Block { return b }); relays == 0 || relays > 8 {
			t.Errorf("the peer relays one block %d times", relays)
		}
		d.wantNoCharge()
	})
}
