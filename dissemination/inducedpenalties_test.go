package dissemination

import (
	"bytes"
	"slices"
	"testing"
	"time"

	"grapevine/block"
	"grapevine/chain"
	"grapevine/dissemination/message"
	"grapevine/p2p/wire"
)

// Neither a faulty orderer nor a member can make an honest peer send something for which its neighbours penalize it.

// limitBodies lowers the maximum size of a body, on which the limit for repeated shards depends.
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

// A faulty parent has a peer relay the shards of a block several times, by detours. The peer sends less than older neighbours tolerate.
func TestLargeRepeatedShardsOfAKnownBlock(t *testing.T) {
	runCodedHarness(t, func(d *harness) {
		d.limitBodies()
		stripe := d.joinTrees()
		b := d.block(d.txsOfSize(19, 50_000))
		c := b.Code().Body
		d.receive("c", announceShards(b, c.DataLeaves()))
		d.deliverData("c", b, c, c.DataLeaves())
		frames, bytes := d.recordShards("b"), 0
		for i := range 8 * c.Leaves() {
			m := shardsOf(b.ID(), c, message.PartBody, i/8, 1)
			m.Striped, m.ViaStripe = true, stripe+1
			d.receive([]wire.PeerID{"a", "c"}[i%2], m)
		}
		for _, f := range *frames {
			bytes += len(f.bytes)
		}
		if bytes < 1<<19 || bytes > 2<<20 {
			t.Errorf("the peer repeats %d kB of a block of 1 MB", bytes/1000)
		}
	})
}

// Shards of an unknown block, and those that the peer has already, hold up their sender and are no offence. New ones are not delayed.
func TestLargeUselessShardsAreDelayed(t *testing.T) {
	runCodedHarness(t, func(d *harness) {
		b := d.block(d.txsOfSize(19, 50_000))
		c := b.Code().Body
		for _, isKnown := range []bool{false, true} {
			if isKnown {
				d.receive("a", announceShards(b, 0))
			}
			m, start := shardsOf(b.ID(), c, message.PartBody, 0, 32), time.Now()
			for raw, i := message.Encode(m), 0; i < 3000; i++ {
				d.driver.Receive("a", m.Lane(), raw)
			}
			if took := time.Since(start); took < time.Second {
				t.Errorf("known: %v: 98 MB of shards were read in %v", isKnown, took)
			}
		}
		start := time.Now()
		for leaf := 32; leaf < 232; leaf++ {
			d.receive("a", shardsOf(b.ID(), c, message.PartBody, leaf, 1))
		}
		if took := time.Since(start); took > 2*time.Millisecond { // the last useless message is paid for
			t.Errorf("new shards are delayed by %v", took)
		}
		d.wantNoCharge()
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
