package dissemination

import (
	"context"
	"testing"
	"time"

	"grapevine/block"
	"grapevine/chain"
	"grapevine/dissemination/message"
	"grapevine/internal/dissemination/finality"
	"grapevine/p2p"
	"grapevine/p2p/wire"
)

// Twins are blocks with the same short ID. With them a faulty orderer can neither make honest peers penalize each
// other, nor keep a block from an orderer that needs it.

var toBFT = chain.Step{Action: chain.SetOrdering, Value: chain.OrderByBFT}

// await makes the driver wait for a proposed block as an orderer does, until it has requested the block.
func (d *harness) await(id block.ID) (cancel func()) {
	ctx, stop := context.WithCancel(d.t.Context())
	go d.driver.ProposedByID(ctx, d.ledger.Tip().Height+1, id)
	time.Sleep(finality.ProposalTimeout) // virtual
	d.settle()
	return func() { stop(); d.settle() }
}

// twinOf returns the announcement of another block of the same orderer, whose ID begins like that of b.
func (d *harness) twinOf(b *block.Block) *message.Announce {
	other, id := d.block(d.txsOfSize(3, 11_000)), b.ID()
	twin := announceShards(other, 1)
	twin.Block = message.Describe(&other.Header)
	copy(twin.Block.ID[:8], id[:]) // in place of the search
	return twin
}

func (d *harness) receiveTwin(twin *message.Announce) {
	d.t.Helper()
	m := *twin
	if err := d.driver.handle("a", &m); err != nil {
		d.t.Fatal(err)
	}
	d.settle()
}

// relayAll gives the peer all shards of a block as its producer does, with the request to relay them.
func (d *harness) relayAll(b *block.Block, extension uint64) {
	producer, code := p2p.PeerIDFromKey(b.Producer), b.Code().Body
	d.driver.PeerUp(producer, wire.Hello{Base: 1})
	d.receive(producer, announceShards(b, code.Leaves()))
	for leaf := range code.DataLeaves() {
		m := shardsOf(b.ID(), code, message.PartBody, leaf, 1)
		m.Relay, m.IDExtension = true, extension
		d.receive(producer, m)
	}
}

// Two peers get different blocks with the same short ID. One relays its shards, and the other does not penalize it, whether the shards
// arrive before or after the announcement.
func TestShardsOfATwinAreNotPenalized(t *testing.T) {
	var b *block.Block
	var frames *[]frame
	runCodedHarness(t, func(d *harness) {
		b, frames = d.propose(d.severalOrderers(toBFT)[3], d.txsOfSize(4, 10_000)...), d.recordShards("b")
		d.relayAll(b, 0)
	})
	runCodedHarness(t, func(d *harness) {
		d.orderer = d.severalOrderers(toBFT)[3]
		d.receiveFrames("b", *frames, 1)
		d.receiveTwin(d.twinOf(b))
		d.receiveFrames("b", *frames, 1)
		d.wantNoCharge()
	})
}

// Without BFT a neighbour may run a release that penalizes the extension of the ID. It is not relayed there.
func TestIDExtensionIsSentOnlyWithBFT(t *testing.T) {
	runCodedHarness(t, func(d *harness) {
		b, frames := d.propose(d.severalOrderers()[3], d.txsOfSize(4, 10_000)...), d.recordShards("b")
		if d.relayAll(b, message.IDExtension(b.ID())); len(*frames) == 0 {
			t.Fatal("no shards were relayed")
		}
		for _, f := range *frames {
			if m, err := (message.Decoder{Limits: d.driver.limits()}).Decode(f.lane, f.bytes); err != nil || m.(*message.Shards).IDExtension != 0 {
				t.Fatalf("the relayed shards have the extension, or are malformed: %v", err)
			}
		}
	})
}

// The other orderers have decided on a block, and need this one's signature. It gets the block although a twin came first and returns.
func TestNeededBlockDisplacesItsTwin(t *testing.T) {
	runCodedHarness(t, func(d *harness) {
		b := d.propose(d.severalOrderers(toBFT)[3], d.txsOfSize(4, 10_000)...)
		twin, code := d.twinOf(b), b.Code().Body
		d.receiveTwin(twin)
		defer d.await(b.ID())()
		d.receive("b", announceShards(b, 0))
		d.receiveTwin(twin)
		d.deliverData("b", b, code, code.DataLeaves())
		if d.driver.blocks.checked(b.ID()) == nil {
			t.Error("the orderer does not get the block")
		}
		d.wantNoCharge()
	})
}

// An orderer waits for two twins, and the faulty producer announces them in turn. They do not displace each other: the later one stays
// until its round ends.
func TestNeededTwinsTakeTurns(t *testing.T) {
	runCodedHarness(t, func(d *harness) {
		b := d.propose(d.severalOrderers(toBFT)[3], d.txsOfSize(4, 10_000)...)
		twin, code := d.twinOf(b), b.Code().Body
		defer d.await(b.ID())()
		endRound := d.await(twin.Block.ID)
		relays := 0
		for range 40 {
			relays += len(find[*message.Announce](d.receive("a", announceShards(b, 0)), "c"))
			d.receiveTwin(twin)
		}
		if relays > 1 {
			t.Errorf("the peer relays one block %d times", relays)
		}
		endRound()
		d.receive("b", announceShards(b, 0))
		d.receiveTwin(twin)
		d.deliverData("b", b, code, code.DataLeaves())
		if d.driver.blocks.checked(b.ID()) == nil {
			t.Error("the orderer does not get the block")
		}
	})
}

// An orderer makes the seal of a block before the block arrives, and lacks the block below it. The sealed block waits to be appended, and
// a needed twin must not displace it.
func TestTwinLeavesABlockThatWasSealedBeforeItArrived(t *testing.T) {
	runCodedHarness(t, func(d *harness) {
		set, txs := d.severalOrderers(toBFT), d.txsOfSize(5, 10_000)
		below := d.propose(set[3], txs[0])
		b := d.blockOn(below.Tip(), txs[1:])
		twin, code := d.twinOf(b), b.Code().Body
		d.driver.Seal(b.Height, b.ID(), set.seal(b, 0, 1, 2).Seal)
		d.receive("b", announceShards(b, 0))
		d.deliverData("b", b, code, code.DataLeaves())
		defer d.await(twin.Block.ID)()
		d.receiveTwin(twin)
		d.spread(below)
		if d.receive("b", set.seal(below, 0, 1, 2)); d.ledger.Tip() != b.Tip() {
			t.Errorf("the ledger is at height %d, want %d", d.ledger.Tip().Height, b.Height)
		}
	})
}

// An orderer repeats the block that it has prepared. That does not interrupt the transfer of a twin for which it waits.
func TestSpreadLeavesANeededTwin(t *testing.T) {
	runCodedHarness(t, func(d *harness) {
		prepared := d.propose(d.severalOrderers(toBFT)[3], d.txsOfSize(4, 10_000)...)
		twin := d.twinOf(prepared)
		holder := func() block.ID { return d.driver.blocks.coded(twin.Block.ShortID()).id }
		cancel := d.await(twin.Block.ID)
		d.receiveTwin(twin)
		if d.spread(prepared); holder() != twin.Block.ID {
			t.Error("the needed block is displaced")
		}
		cancel()
		if d.spread(prepared); holder() != prepared.ID() || d.driver.blocks.isAnnounced(twin.Block.ID) {
			t.Error("a block that nobody needs is not displaced")
		}
	})
}

// An orderer has waited for some blocks of a faulty one in vain. Their announcements do not displace the block that it needs now.
func TestFormerlyWantedBlocksDisplaceNothing(t *testing.T) {
	runHarness(t, func(d *harness) {
		set, txs := d.severalOrderers(toBFT), d.txs(6)
		var decoys []*block.Block
		for _, tx := range txs[1:] {
			b := d.propose(set[3], tx)
			d.await(b.ID())()
			decoys = append(decoys, b)
		}
		needed := d.propose(set[3], txs[0])
		defer d.await(needed.ID())()
		defer d.await(decoys[4].ID())() // the proposal of the current round
		fetch := find[*message.Fetch](d.receive("b", announce(needed)), "b")[0]
		for _, b := range decoys {
			d.receive("a", announce(b))
		}
		d.receive("b", &message.FetchReply{RequestID: fetch.RequestID, Block: needed.ID(), Indexes: []uint32{0}, Txs: txs[:1]})
		if d.driver.blocks.checked(needed.ID()) == nil {
			t.Error("the orderer does not get the block")
		}
	})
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
