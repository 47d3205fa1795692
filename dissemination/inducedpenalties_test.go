package dissemination

import (
	"bytes"
	"slices"
	"testing"
	"time"

	"grapevine/block"
	"grapevine/chain"
	"grapevine/coding"
	"grapevine/dissemination/message"
	"grapevine/internal/testsize"
	"grapevine/p2p/wire"
)

// Neither a faulty orderer nor a member can make an honest peer send something for which its neighbours penalize it.

// limitBodies lowers the maximum size of a body, on which the allowance for shards depends.
func (d *harness) limitBodies() {
	d.receive("a", announce(d.block([]*block.Tx{d.change(d.ledger.Tip(), chain.Step{Action: chain.SetMaxBodyBytes, Value: 1 << 20})}), 0))
}

// receiveFrames receives what an honest neighbour has sent, and checks that it is not penalized.
func (d *harness) receiveFrames(from wire.PeerID, frames []frame, atLeast int) {
	d.t.Helper()
	bytes := 0
	for _, f := range frames {
		d.driver.Receive(from, f.lane, f.bytes)
		bytes += len(f.bytes)
		if d.settle(); len(d.charges) > 0 {
			d.t.Fatalf("after %d bytes the neighbour is penalized: %s", bytes, <-d.charges)
		}
	}
	if bytes < atLeast {
		d.t.Fatalf("%d bytes have been relayed, want at least %d", bytes, atLeast)
	}
}

// A faulty orderer has a peer relay the shards of blocks that the peer's neighbour does not know, or has no room for.
func TestRelayedShardsOfUnknownProposals(t *testing.T) {
	testsize.Slow(t)
	var frames *[]frame
	runCodedHarness(t, func(d *harness) {
		d.limitBodies()
		set, txs := d.severalOrderers(), d.txsOfSize(10, 50_000)
		frames = d.recordShards("b")
		for range 8 {
			time.Sleep(time.Millisecond)           // virtual; the blocks differ in their times
			b := d.propose(d.lead(set[3]), txs...) // a peer of release 0.4.0 admits them all
			c := b.Code().Body
			d.receive("a", announceShards(b, c.Leaves()))
			for leaf := range c.Leaves() {
				m := shardsOf(b.ID(), c, message.PartBody, leaf, 1)
				m.Relay, m.Striped = true, true
				d.receive("a", m)
			}
		}
	})
	runCodedHarness(t, func(d *harness) {
		d.limitBodies()
		d.severalOrderers()
		d.receiveFrames("a", *frames, 5<<20)
	})
}

// Two members have a peer relay the shards of a block several times, by detours.
func TestRepeatedShardsOfAKnownBlock(t *testing.T) {
	var b *block.Block
	var frames *[]frame
	runCodedHarness(t, func(d *harness) {
		d.limitBodies()
		stripe := d.joinTrees()
		b = d.block(d.txsOfSize(19, 50_000))
		c := b.Code().Body
		d.receive("c", announceShards(b, c.DataLeaves()))
		d.deliverData("c", b, c, c.DataLeaves())
		frames = d.recordShards("b")
		for i := range 4 * c.Leaves() {
			leaves := 1
			if span, ok := c.Span(i/4, 1); ok {
				leaves = span.Leaves
			}
			m := shardsOf(b.ID(), c, message.PartBody, i/4, leaves)
			m.Striped, m.ViaStripe = true, stripe+1
			d.receive([]wire.PeerID{"a", "c"}[i%2], m) // each stays within its own allowance
		}
	})
	runCodedHarness(t, func(d *harness) {
		d.limitBodies()
		d.receive("a", announceShards(b, 1))
		d.receiveFrames("a", *frames, 1<<19)
	})
}

// Repeated shards do not use up the credit for the answer to a Fetch.
func TestAnswerAfterRepeatedShards(t *testing.T) {
	runCodedHarness(t, func(d *harness) {
		b := d.block(d.codedTxs(20))
		next := d.blockOn(b.Tip(), d.txs(1))
		d.receive("a", announceShards(b, 1))
		f := find[*message.Fetch](d.receive("a", announce(next)), "a")[0]
		for range 50 {
			d.receive("a", shardsOf(b.ID(), b.Code().Body, message.PartBody, 0, 4))
		}
		d.receive("a", &message.FetchReply{RequestID: f.RequestID, Block: next.ID(), Indexes: f.Indexes, Txs: next.Txs})
		d.wantNoCharge()
	})
}

// With several orderers, shards beyond the allowance hold up their sender.
func TestExcessShardsAreDelayed(t *testing.T) {
	runCodedHarness(t, func(d *harness) {
		d.limitBodies()
		d.severalOrderers()
		m := &message.Shards{ShortBlockID: 1, Span: coding.Span{Leaves: 1}, Data: make([]byte, 1<<10)}
		raw, start := message.Encode(m), time.Now()
		for i := 0; i < 7000 && len(d.charges) == 0; i++ {
			d.driver.Receive("a", m.Lane(), raw)
		}
		if took := time.Since(start); took < time.Second {
			t.Errorf("the shards were read in %v", took)
		}
	})
}

// The ledger has appended a batch of blocks, and the loop does not know it yet. A faulty orderer announces another block at such a height,
// with a forged transaction. The peer neither relays nor serves that transaction.
func TestUnverifiedPrefillIsNotPassedOn(t *testing.T) {
	runHarness(t, func(d *harness) {
		set, txs := d.severalOrderers(), d.txs(2)
		forged := d.orderer.SignTx(block.ID{1}, block.TxFields{Expiry: 100}) // for another network
		sealed, faulty := d.propose(set[0], txs[0]), d.propose(set[3], forged, txs[1])
		checked, err := d.driver.checkRangeBlock(block.AppendSeal(sealed.Bytes(), set.seal(sealed, 0, 1, 2).Seal), sealed.Height)
		if err == nil {
			err = d.ledger.CommitAll([]*chain.Checked{checked}) // as commitBatch does
		}
		if err != nil {
			t.Fatal(err)
		}
		sent := d.receive("a", announce(faulty, 0))
		for _, m := range find[*message.Announce](sent, "") {
			if len(m.Prefill) > 0 {
				t.Error("the peer relays the transaction")
			}
		}
		sent = d.receive("b", &message.Fetch{RequestID: 1, Block: faulty.ID(), Indexes: []uint32{0}})
		if slices.ContainsFunc(find[*message.FetchReply](sent, "b"), func(m *message.FetchReply) bool { return len(m.Txs) > 0 }) {
			t.Error("the peer serves the transaction")
		}
	})
}

// A rebuild computes the parity again in place, while the loop may be encoding a message with verified parity. If the orderer has signed an
// invalid code, the new parity differs. The message keeps the bytes that its proof covers.
func TestAttachedShardsSurviveARebuild(t *testing.T) {
	runCodedHarness(t, func(d *harness) {
		b := d.block(d.codedTxs(20))
		code := b.Code().Body
		c := newCodedBlock(&b.SignedHeader, b.ID(), code.MerkleCap())
		parity := shardsOf(b.ID(), code, message.PartBody, code.DataLeaves(), 1)
		if _, _, err := c.addShards(parity); err != nil {
			t.Fatal(err)
		}
		c.parts[message.PartBody].partial.Put(0, bytes.Repeat([]byte{7}, len(code.Bytes()))) // data that the parity does not match
		out := &message.Shards{Part: message.PartBody, Span: parity.Span}
		if !c.attach(out) {
			t.Fatal("the peer does not have the shards")
		}
		if _, matches, _, err := c.rebuild(message.PartBody); matches || err != nil {
			t.Fatalf("the code matches: %v, error: %v", matches, err)
		}
		if !bytes.Equal(out.Data, parity.Data) {
			t.Error("the rebuild has changed the shards of the message")
		}
	})
}

// A peer is below a change of the rules, so that it cannot verify the headers of new blocks. Its neighbours relay their shards nevertheless.
func TestRelayedShardsAboveAnUnknownChange(t *testing.T) {
	runCodedHarness(t, func(d *harness) {
		d.limitBodies()
		tip := d.ledger.Tip()
		tip = d.blockOn(tip, []*block.Tx{d.change(tip, chain.Step{Action: chain.SetMaxBlockTxs, Value: 100})}).Tip()
		b := d.blockOn(tip, d.txsOfSize(10, 50_000))
		h, c := b.Header, b.Code().Body
		for bytes := 0; bytes < 5*d.ledger.State().Rules().MaxBodyBytes(); bytes += c.Leaves() * c.LeafBytes() {
			h.Height++
			signed := d.orderer.SignHeader(h)
			d.receive("b", &message.Announce{Header: signed, PlannedShards: c.Leaves(), MerkleCap: c.MerkleCap()})
			for leaf := range c.Leaves() {
				d.receive("a", shardsOf(h.ID(), c, message.PartBody, leaf, 1))
			}
			if len(d.charges) > 0 {
				t.Fatalf("after %d bytes of shards: %s", bytes, <-d.charges)
			}
		}
	})
}
