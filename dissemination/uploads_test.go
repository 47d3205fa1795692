package dissemination

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"grapevine/block"
	"grapevine/dissemination/message"
	"grapevine/internal/test/testkit"
	"grapevine/p2p/wire"
)

// An orderer waits for the block of one that has not made the last block, as in a later round. That one names it as the relay of shards.
func TestShardsOfAPrivateBlockAreNotRelayed(t *testing.T) {
	runCodedHarness(t, func(d *harness) {
		key := d.severalOrderers(toBFT)[0]
		b, faulty, sent := d.propose(key, d.txsOfSize(64, 65_000)...), d.connect(key), 0
		code := b.Code().Body
		defer d.await(b.ID())()
		d.onSend = func(to wire.PeerID, _ wire.Lane, b []byte) {
			if to != faulty {
				sent += len(b)
			}
		}
		d.receive(faulty, announceShards(b, code.DataLeaves()))
		for leaf := 0; leaf+16 <= code.DataLeaves(); leaf += 16 {
			m := shardsOf(b.ID(), code, message.PartBody, leaf, 16)
			m.Relay = true
			d.receive(faulty, m)
		}
		if sent > 64<<10 {
			t.Errorf("the orderer sends %d kB to plain peers, which have declined the block", sent/1000)
		}
	})
}

// A slow peer has no room for more blocks, and all those that it holds are arriving.
func TestLargePeerWithoutRoomDoesNotPullAgainAndAgain(t *testing.T) {
	runHarness(t, func(d *harness) {
		// A peer that has just started would leave these blocks to catch-up.
		testkit.NoError(t, d.driver.Propose(d.t.Context(), d.block(d.txs(1))))

		txs, parent := d.txsOfSize(10_000, 400), d.ledger.Tip()
		var blocks []*block.Block
		for range 20 {
			clear(d.states)
			b := d.blockOn(parent, txs)
			blocks, parent = append(blocks, b), b.Tip()
			if len(blocks) > 1 {
				d.receive("a", listOf(b))
			}
		}
		d.settle()
		first := find[*message.Fetch](d.receive("a", listOf(blocks[0])), "a")[0]
		pulls, bytes := 0, 0
		for n := range uint32(40) {
			time.Sleep(50 * time.Millisecond) // virtual
			reply := &message.FetchReply{RequestID: first.RequestID, Block: first.Block, Txs: txs[100*n:][:100], Indexes: first.Indexes[100*n:][:100]}
			for _, s := range d.receive("a", reply) {
				m, isPull := s.msg.(*message.Pull)
				if !isPull {
					continue
				}
				pulls++
				unknown := slices.DeleteFunc(slices.Clone(blocks), func(b *block.Block) bool { return slices.Contains(m.Known, b.ID()) })
				for _, b := range unknown[:min(len(unknown), 16)] {
					a := listOf(b)
					a.Pulled = true
					bytes += len(message.Encode(a))
					d.receive(s.to, a)
				}
			}
		}
		if pulls > 3 {
			t.Errorf("in 2 s, %d pulls bring %d kB of announcements, and the next block gets 1,600 kB", pulls, bytes/1000)
		}
	})
}

// A peer has got a block by catch-up while it waited for its shards. It serves the block in the form in which it announces it.
func TestBlockFromCatchupIsServedAsAnnounced(t *testing.T) {
	runCodedHarness(t, func(d *harness) {
		set := d.severalOrderers(toBFT)
		b := d.propose(set[3], d.txsOfSize(4, 10_000)...)
		d.receive("a", announceShards(b, 0))
		request := find[*message.GetRange](d.receive("b", &message.Tip{Height: 100}), "b")[0]
		raw := block.AppendSeal(b.Bytes(), set.seal(b, 0, 1, 2).Seal)
		d.receive("b", &message.Chunk{RequestID: request.RequestID, Height: b.Height, Size: len(raw), Data: raw})
		a := find[*message.Announce](d.receive("c", &message.Pull{Tip: b.Height - 1, Upto: b.Height}), "c")[0]
		get := &message.GetShards{ShortBlockID: message.ShortID(b.ID()), Part: message.PartBody, Leaves: []message.Run{{Count: 1}}, Wait: time.Second}
		if answers := find[*message.Shards](d.receive("c", get), "c"); a.Complete && !a.HasIDList && answers[0].Bytes == 0 {
			t.Error("the peer announces that it has all shards, and refuses them")
		}
	})
}

// A member announces a coded block with its ID list to one peer of a full mesh. The receivers of the relayed list fetch the block.
func TestListOfALargeBlockDoesNotChooseTheUpload(t *testing.T) {
	runCodedHarness(t, func(d *harness) {
		b := d.propose(d.severalOrderers(toBFT)[3], d.txsOfSize(16, 50_000)...)
		for i := range 95 {
			d.driver.PeerUp(wire.PeerID(fmt.Sprint("member", i)), wire.Hello{Base: 1})
		}
		d.settle()
		sent, uploaded := d.receive("c", listOf(b)), 0
		f := find[*message.Fetch](sent, "c")[0]
		for _, i := range f.Indexes {
			d.receive("c", &message.FetchReply{RequestID: f.RequestID, Block: b.ID(), Indexes: []uint32{i}, Txs: b.Txs[i : i+1]})
		}
		for _, s := range sent {
			if _, isRelayed := s.msg.(*message.Announce); isRelayed {
				for _, r := range find[*message.FetchReply](d.receive(s.to, f), s.to) {
					uploaded += sizeOf(r.Txs)
				}
			}
		}
		if uploaded > 4*int(b.BodySize) {
			t.Errorf("the peer uploads %d times the unsealed body", uploaded/int(b.BodySize))
		}
	})
}
