package dissemination

import (
	"bytes"
	"cmp"
	"runtime"
	"slices"
	"testing"
	"time"

	"grapevine/block"
	"grapevine/chain"
	"grapevine/coding"
	"grapevine/dissemination/effect"
	"grapevine/dissemination/message"
	"grapevine/p2p"
	"grapevine/p2p/wire"
)

// No member can make a peer relay shards for which its neighbours penalize it, or encode blocks.

// frame is a message as the host sends it.
type frame struct {
	lane  wire.Lane
	bytes []byte
}

// recordShards makes the harness record the shards for a neighbour, and drop all other messages. As the host does, it drops messages that
// are too large for their lane.
func (d *harness) recordShards(to wire.PeerID) *[]frame {
	var frames []frame
	d.driver.inLoop(func(*loop, time.Time) {
		d.onSend = func(p wire.PeerID, lane wire.Lane, b []byte) {
			if p == to && lane >= wire.Shards && len(b) <= p2p.MaxMessage(lane, d.driver.limits()) {
				frames = append(frames, frame{lane, b})
			}
		}
	})
	return &frames
}

// joinTrees makes the network too large for a full mesh. Neighbour c becomes this peer's parent in some stripes, and b its child in these.
func (d *harness) joinTrees() (stripe int) {
	d.t.Helper()
	d.driver.SetMembers(200, nil)
	var latencies message.Latencies
	for i := range latencies {
		latencies[i] = 20
	}
	d.receive("c", &message.Stripes{Latencies: latencies})
	time.Sleep(100 * time.Millisecond)
	grafts := find[*message.Graft](d.settle(), "c")
	if len(grafts) != 1 || grafts[0].Stripes&1 == 0 {
		d.t.Fatalf("grafts: %+v", grafts)
	}
	d.receive("b", &message.Graft{Stripes: grafts[0].Stripes})
	return 0
}

// deliverData sends the data leaves of a block's body, up to a leaf.
func (d *harness) deliverData(from wire.PeerID, b *block.Block, c *coding.Code, upto int) {
	for leaf := range upto {
		d.receive(from, shardsOf(b.ID(), c, message.PartBody, leaf, 1))
	}
}

// chargesOfReceiver returns what a peer charges for frames of an honest neighbour. The peer has the block's announcement.
func chargesOfReceiver(t *testing.T, b *block.Block, frames []frame) (charges []string) {
	runCodedHarness(t, func(d *harness) {
		d.driver.PeerUp("honest", wire.Hello{Base: 1})
		d.receive("honest", announceShards(b, b.Code().Body.DataLeaves()))
		for _, f := range frames {
			d.driver.Receive("honest", f.lane, f.bytes)
			for d.settle(); len(d.charges) > 0; {
				charges = append(charges, <-d.charges)
			}
		}
	})
	return charges
}

// A peer has a coded block. Member a sends it messages with one byte of data, and with a span of more than ShardBytes.
func TestOversizedSpanOfAMemberIsNotRelayed(t *testing.T) {
	for _, network := range []string{"stripes", "full mesh, the member has announced the block as its own"} {
		t.Run(network, func(t *testing.T) {
			var b *block.Block
			var frames *[]frame
			runCodedHarness(t, func(d *harness) {
				m := message.Shards{Part: message.PartBody, Relay: true, Striped: true, Data: []byte{0}}
				if network == "stripes" {
					m.Relay, m.ViaStripe = false, d.joinTrees()+1
				}
				b = d.block(d.codedTxs(250))
				c := b.Code().Body
				d.receive("a", announceShards(b, c.DataLeaves()))
				d.deliverData("c", b, c, c.DataLeaves())
				if d.ledger.Tip().Height != 1 {
					t.Fatal("the block is not in the ledger")
				}
				frames = d.recordShards("b")
				leaves := 2 * message.ShardBytes / c.LeafBytes()
				for i := range 2 {
					m.ShortBlockID, m.Span = message.ShortID(b.ID()), coding.Span{First: i * leaves, Leaves: leaves}
					d.receive("a", &m)
				}
				d.wantCharge("1 bytes for")
			})
			if charges := chargesOfReceiver(t, b, *frames); len(charges) > 0 {
				t.Errorf("the neighbour of the honest peer charges it: %q", charges)
			}
		})
	}
}

// Member a sends the last shard of a body, and then forged parity while the peer verifies the signatures of the transactions.
func TestForgedShardsAreNotRelayedDuringTheCheck(t *testing.T) {
	var b *block.Block
	var frames *[]frame
	runCodedHarness(t, func(d *harness) {
		stripe := d.joinTrees()
		b = d.block(d.txsOfSize(4000, 150))
		c := b.Code().Body
		data := c.DataLeaves()
		d.receive("c", announceShards(b, data))
		d.deliverData("c", b, c, data-1)
		frames = d.recordShards("b")
		send := func(m *message.Shards) { d.driver.Receive("a", m.Lane(), message.Encode(m)) }
		coded := d.driver.blocks.coded(message.ShortID(b.ID()))
		send(shardsOf(b.ID(), c, message.PartBody, data-1, 1))
		for isRebuilt := false; !isRebuilt; runtime.Gosched() { // a member would wait for a few milliseconds
			coded.mu.Lock()
			isRebuilt = coded.parts[message.PartBody].code != nil
			coded.mu.Unlock()
		}
		for leaf := data; leaf < data+3; leaf++ {
			m := shardsOf(b.ID(), c, message.PartBody, leaf, 1)
			m.Data, m.Striped, m.ViaStripe = bytes.Repeat([]byte{7}, len(m.Data)), true, stripe+1
			send(m)
		}
		d.settle()
	})
	if charges := chargesOfReceiver(t, b, *frames); len(charges) > 0 {
		t.Errorf("the child of the honest peer charges it: %q", charges)
	}
}

// Member a sends messages with one byte or one leaf of data, in turn for two stored blocks whose codes are no longer in memory.
func TestLargeSmallMessagesCannotMakeAPeerEncodeBlocks(t *testing.T) {
	runCodedHarness(t, func(d *harness) {
		stripe := d.joinTrees()
		var blocks []*block.Block
		for txs := range slices.Chunk(d.txsOfSize(400, 10_000), 100) {
			b := d.block(txs)
			c := b.Code().Body
			d.receive("c", announceShards(b, c.DataLeaves()))
			d.deliverData("c", b, c, c.DataLeaves())
			blocks = append(blocks, b)
		}
		if d.ledger.Tip().Height != 4 {
			t.Fatal("the blocks are not in the ledger")
		}
		d.recordShards("")
		for i := range 200 {
			b := blocks[i%2]
			m := &message.Shards{
				ShortBlockID: message.ShortID(b.ID()), Part: message.PartBody, Span: coding.Span{First: i, Leaves: 1},
				Striped: true, ViaStripe: stripe + 1, Data: make([]byte, max(i/100*b.BodyGeometry().LeafBytes(), 1)),
			}
			d.receive("a", m)
			if !d.driver.blocks.coded(m.ShortBlockID).dropped() {
				t.Fatalf("message %d, with %d bytes, has made the peer encode a block", i, len(m.Data))
			}
		}
	})
}

// The producer still has to send shards of a block whose code has left the memory. They are sent, and valid.
func TestShardsOfAnOldOwnBlock(t *testing.T) {
	var first *block.Block
	var frames *[]frame
	runCodedHarness(t, func(d *harness) {
		for txs := range slices.Chunk(d.txsOfSize(40, 10_000), 10) {
			b := d.block(txs)
			if err := d.driver.Propose(d.t.Context(), b); err != nil {
				t.Fatal(err)
			}
			first = cmp.Or(first, b)
		}
		d.settle()
		id := message.ShortID(first.ID())
		if !d.driver.blocks.coded(id).dropped() {
			t.Fatal("the code is still in memory")
		}
		frames = d.recordShards("b")
		d.driver.inLoop(func(l *loop, now time.Time) {
			for leaf := range 2 {
				m := shardsOf(first.ID(), first.Code().Body, message.PartBody, leaf, 1)
				m.Bytes, m.Hashes, m.Data, m.Proof, m.Relay = len(m.Data), len(m.Proof), nil, nil, true
				l.dispatch(now, effect.Send{To: []wire.PeerID{"b"}, Msg: m})
			}
		})
		d.settle()
	})
	if len(*frames) != 2 || len((*frames)[1].bytes) < first.BodyGeometry().LeafBytes() {
		t.Fatalf("%d messages were sent, want two with a leaf each", len(*frames))
	}
	if charges := chargesOfReceiver(t, first, *frames); len(charges) > 0 {
		t.Errorf("the receiver penalizes the producer: %q", charges)
	}
}

// Neither a faulty orderer nor a member can make an honest peer send something for which its neighbours penalize it.

// limitBodies lowers the maximum size of a body, on which the limit for repeated shards depends.
func (d *harness) limitBodies() {
	d.receive("a", announce(d.block([]*block.Tx{d.change(d.ledger.Tip(), chain.Step{Action: chain.SetMaxBodyBytes, Value: 1 << 20})}), 0))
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

// Shards that a silent relay does not acknowledge go to another, with full proofs, since that one has not received the
// earlier hashes.
func TestReassignedShardsHaveFullProofs(t *testing.T) {
	runCodedHarness(t, func(d *harness) {
		b := d.block(d.codedTxs(300))
		go func() { _ = d.driver.Propose(d.t.Context(), b) }()
		relays, reassigned := map[wire.PeerID]*codedBlock{}, 0
		for _, p := range []wire.PeerID{"b", "c"} {
			relays[p] = newCodedBlock(&b.SignedHeader, b.ID(), b.Code().Body.MerkleCap())
		}
		silent := map[int]bool{} // leaves sent to a
		for range 100 {
			time.Sleep(10 * time.Millisecond)
			for _, x := range d.settle() {
				m, ok := x.msg.(*message.Shards)
				if !ok {
					continue
				}
				if x.to == "a" {
					silent[m.Span.First] = true
					continue
				}
				if silent[m.Span.First] {
					reassigned++
				}
				if _, _, err := relays[x.to].addShards(m); err != nil {
					t.Errorf("leaf %d to %s: %v", m.Span.First, x.to, err)
				}
				d.driver.Receive(x.to, m.Lane(), message.Encode(&message.ShardsAck{ShortBlockID: m.ShortBlockID, Part: m.Part, First: m.Span.First}))
			}
		}
		if reassigned == 0 {
			t.Error("no shard of the silent relay was reassigned")
		}
	})
}
