package dissemination

import (
	"testing"
	"time"

	"grapevine/block"
	"grapevine/dissemination/message"
)

// spread calls Spread, and returns the messages that the driver sends.
func (d *harness) spread(b *block.Block) []sentMessage {
	d.t.Helper()
	if err := d.driver.Spread(d.t.Context(), b); err != nil {
		d.t.Fatal(err)
	}
	return d.settle()
}

// A faulty orderer announces a block, and withholds its body. A leader that has the block in its log serves it nevertheless.
func TestSpreadOfAWithheldBlock(t *testing.T) {
	runHarness(t, func(d *harness) {
		set := d.severalOrderers()
		withheld := d.propose(set[3], d.txs(1)...)
		d.receive("a", announce(withheld))
		d.driver.PeerDown("a")
		d.spread(withheld)
		replies := find[*message.FetchReply](d.receive("b", &message.Fetch{RequestID: 1, Block: withheld.ID(), Indexes: []uint32{0}, Wait: time.Second}), "b")
		if len(replies) != 1 || len(replies[0].Txs) != 1 {
			t.Errorf("the answers are %+v, want the transaction", replies)
		}
		if d.receive("b", set.seal(withheld, 0, 1, 2)); d.ledger.Tip() != withheld.Tip() {
			t.Errorf("the chain ends with %+v, want the withheld block", d.ledger.Tip())
		}
	})
}

// A faulty orderer announces a coded block as shards and withholds them, or gives it to one orderer without shards. The other orderers wait
// for shards, and get them from the leader.
func TestSpreadOfABlockWithoutShards(t *testing.T) {
	for _, isWithheld := range []bool{true, false} {
		runCodedHarness(t, func(d *harness) {
			set, txs := d.severalOrderers(), d.txsOfSize(4, 10_000)
			b := d.propose(set[3], txs...)
			if isWithheld {
				d.receive("a", announceShards(b, 0))
			} else {
				d.push("a", txs...)
				d.receive("a", announce(b))
			}
			if b.Coding == 0 || isWithheld != (d.driver.blocks.checked(b.ID()) == nil) {
				t.Fatalf("withheld: %v: the block is not as the test needs it", isWithheld)
			}
			d.driver.PeerDown("a")
			if sent := find[*message.Shards](d.spread(b), ""); len(sent) == 0 {
				t.Errorf("withheld: %v: no shards were sent", isWithheld)
			}
			pulled := find[*message.Announce](d.receive("b", &message.Pull{Tip: 1, Upto: 9, Headers: true}), "b")
			if len(pulled) != 1 || !pulled[0].Complete || pulled[0].HasIDList {
				t.Errorf("withheld: %v: a pull does not bring the announcement of complete shards", isWithheld)
			}
			if d.receive("b", set.seal(b, 0, 1, 2)); d.ledger.Tip() != b.Tip() {
				t.Errorf("withheld: %v: the chain ends with %+v, want the block", isWithheld, d.ledger.Tip())
			}
		})
	}
}

// A faulty orderer has an honest one propose many blocks at one height. The peer keeps few of them, so that its pulls remain valid.
func TestManyOwnProposals(t *testing.T) {
	runHarness(t, func(d *harness) {
		set := d.severalOrderers()
		var last *block.Block
		for _, tx := range d.txs(message.MaxKnown + 1) {
			last = d.propose(set[0], tx)
			d.spread(last)
		}
		if n := len(d.driver.blocks.byID); n > 6 {
			t.Errorf("%d blocks are kept", n)
		}
		time.Sleep(3 * time.Second) // virtual; the harness decodes each message
		if pulls := find[*message.Pull](d.settle(), ""); len(pulls) == 0 {
			t.Error("no valid pull was sent")
		}
		if d.receive("b", set.seal(last, 0, 1, 2)); d.ledger.Tip() != last.Tip() {
			t.Errorf("the chain ends with %+v, want the last block", d.ledger.Tip())
		}
	})
}
