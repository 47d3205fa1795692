package dissemination

import (
	"bytes"
	"fmt"
	"runtime"
	"slices"
	"testing"
	"time"

	"grapevine/block"
	"grapevine/block/sig"
	"grapevine/coding"
	"grapevine/dissemination/message"
	"grapevine/p2p/wire"
)

// Which unsealed blocks a peer holds and relays, and what they cost it.

func heapBytes() int {
	var m runtime.MemStats
	runtime.GC()
	runtime.GC() // empties the pools of buffers
	runtime.ReadMemStats(&m)
	return int(m.HeapAlloc)
}

// resigned returns the announcement of a block with another producer, height and time.
func resigned(m *message.Announce, key sig.Key, height uint64, variant int) *message.Announce {
	out, h := *m, m.Header.Header
	h.Producer, h.Height, h.TimeNano = key.Public(), height, h.TimeNano+int64(variant)
	out.Header = key.SignHeader(h)
	return &out
}

// Of all blocks that four orderers sign at ten heights, a peer holds and relays the leader's first one at each of the next three.
func TestOnlyTheLeadersFirstBlocksAreAdmitted(t *testing.T) {
	runCodedHarness(t, func(d *harness) {
		set := d.severalOrderers(toBFT)
		template, next := announceShards(d.propose(set[0], d.txsOfSize(4, 10_000)...), 0), d.ledger.Tip().Height+1
		for i, key := range set {
			for n := range 30 {
				m := resigned(template, key, next+uint64(n/3), n)
				relayed, want := len(find[*message.Announce](d.receive("a", m), "b")) > 0, i == 3 && n%3 == 0 && n < 9
				if held := d.driver.blocks.isAnnounced(m.Header.Header.ID()); held != want || relayed != want {
					t.Errorf("block %d of orderer %d at height %d is held: %v, and relayed: %v", n%3, i, m.Header.Height, held, relayed)
				}
			}
		}
		d.wantNoCharge()
	})
}

// A sealed block of another orderer makes that one the leader. The former leader's blocks go, and their heights are free again.
func TestSealChangesTheLeader(t *testing.T) {
	runHarness(t, func(d *harness) {
		set, txs := d.severalOrderers(toBFT), d.txs(4)
		stale := d.blockOn(d.propose(set[3], txs[0]).Tip(), txs[1:2])
		d.receive("a", announce(stale, 0))
		first := d.propose(set[0], txs[2])
		second := d.blockOn(first.Tip(), txs[3:])
		d.receive("a", set.seal(first, 0, 1, 2))
		sent := d.receive("a", announce(first, 0))
		if i := slices.IndexFunc(sent, func(s sentMessage) bool { return s.msg.Kind() == announce(first).Kind() }); len(find[*message.Seal](sent[:max(i, 0)], sent[max(i, 0)].to)) == 0 {
			t.Error("the block is not relayed after its seal, without which the neighbour declines it")
		}
		if d.receive("a", announce(second, 0)); d.driver.blocks.isAnnounced(stale.ID()) || !d.driver.blocks.isAnnounced(second.ID()) {
			t.Error("the peer does not hold the new leader's block in place of the former leader's")
		}
	})
}

// A new leader's first block goes only to the orderers. With its seal it goes to the other peers, as shards.
func TestNewLeadersBlockIsPrivateUntilItsSeal(t *testing.T) {
	runCodedHarness(t, func(d *harness) {
		set := d.severalOrderers(toBFT)
		b, other := d.propose(set[0], d.txsOfSize(4, 10_000)...), d.connect(set[1])
		if sent := d.spread(b); len(sent) != 1 || len(find[*message.Announce](sent, other)) != 1 {
			t.Fatalf("the orderer sends %+v, want an announcement to the other orderer", sent)
		}
		if sent := d.receive("a", &message.Pull{Tip: b.Height - 1, Upto: b.Height}); len(find[*message.Announce](sent, "a")) > 0 {
			t.Error("another peer can pull the block")
		}
		d.driver.Seal(b.Height, b.ID(), set.seal(b, 0, 1, 2).Seal)
		sent := d.settle()
		if list := find[*message.Announce](sent, "a"); len(list) != 1 || list[0].HasIDList || len(find[*message.Shards](sent, "")) == 0 {
			t.Error("the sealed block is not sent as shards")
		}
		if len(find[*message.Shards](sent, other)) > 0 {
			t.Error("an orderer, which has the block without its shards, is a relay")
		}
	})
}

// The announcement of a new leader's block overtakes its proposal. The orderer requests the block at once, and relays it to nobody.
func TestOrdererRequestsADeclinedBlock(t *testing.T) {
	runHarness(t, func(d *harness) {
		set := d.severalOrderers(toBFT)
		b, leader := d.propose(set[0], d.txs(1)...), d.connect(set[0])
		d.receive(leader, announce(b, 0))
		go d.driver.ProposedByID(d.t.Context(), b.Height, b.ID())
		if len(find[*message.Pull](d.settle(), leader)) != 1 {
			t.Error("the block is not requested")
		}
		if sent := d.receive(leader, announce(b, 0)); d.driver.blocks.checked(b.ID()) == nil || len(find[*message.Announce](sent, "")) > 0 {
			t.Error("the orderer does not get the block, or relays it")
		}
	})
}

// A faulty leader sends one block to the peers, and has another one sealed. A peer that gets the seal does not wait for its periodic pull.
func TestSealOfAnotherBlockCausesAPull(t *testing.T) {
	for _, hasHeader := range []bool{false, true} {
		runHarness(t, func(d *harness) {
			set, txs := d.severalOrderers(toBFT), d.txs(2)
			decoy, sealed := d.propose(set[3], txs[0]), d.propose(set[3], txs[1])
			if d.receive("a", announce(decoy, 0)); hasHeader {
				d.receive("a", announce(sealed, 0))
			}
			d.receive("b", set.seal(sealed, 0, 1, 2))
			time.Sleep(100 * time.Millisecond) // virtual
			if len(find[*message.Pull](d.settle(), "b")) != 1 {
				t.Errorf("with the header: %v: the block is not requested", hasHeader)
			}
		})
	}
}

// In a full mesh of 100 peers, an orderer names this peer as the relay of all shards of its block. An honest producer gives it a hundredth.
func TestRelayOfAProposalIsBounded(t *testing.T) {
	for _, producer := range []int{0, 3} {
		runCodedHarness(t, func(d *harness) {
			key := d.severalOrderers(toBFT)[producer]
			b, faulty, sent := d.propose(key, d.txsOfSize(64, 65_000)...), d.connect(key), 0
			code := b.Code().Body
			d.onSend = func(_ wire.PeerID, _ wire.Lane, b []byte) { sent += len(b) }
			for i := range 95 {
				d.driver.PeerUp(wire.PeerID(fmt.Sprint("member", i)), wire.Hello{Base: 1})
			}
			d.settle()
			sent = 0
			d.receive(faulty, announceShards(b, code.DataLeaves()))
			for leaf := 0; leaf+16 <= code.DataLeaves(); leaf += 16 {
				m := shardsOf(b.ID(), code, message.PartBody, leaf, 16)
				m.Relay = true
				d.receive(faulty, m)
			}
			leads := producer == 3
			if d.wantNoCharge(); sent > 4*int(b.BodySize) || leads != (sent > 0) {
				t.Errorf("for an unsealed block of %d kB the peer queues %d kB at once (its producer leads: %v)", b.BodySize/1000, sent/1000, leads)
			}
		})
	}
}

// A faulty leader signs a header with a small body, and an ID list that names transactions of the maximum size. It sends all but one in
// repeated announcements.
func TestLargeProposalHoldsNoMoreThanItsBody(t *testing.T) {
	runCodedHarness(t, func(d *harness) {
		b := d.propose(d.severalOrderers(toBFT)[3], d.txsOfSize(500, 128)...)
		large, h, list := d.txsOfSize(1, 60<<10)[0], b.Header, b.List()
		copy(list, bytes.Repeat(h.ShortKey().List([]block.ID{large.ID()}), len(b.Txs)))
		h.ShortHash = coding.New(h.ListGeometry(), list).Root()
		signed, before := d.orderer.SignHeader(h), heapBytes()
		for i := range uint32(len(b.Txs) - 1) {
			d.receive("a", &message.Announce{Header: signed, IDList: list, HasIDList: true, PrefillIndexes: []uint32{i}, Prefill: []*block.Tx{large}})
		}
		if held := heapBytes() - before; held > 1<<20 || !d.driver.blocks.isAnnounced(h.ID()) {
			t.Errorf("one proposal with a body of %d kB holds %d kB", h.BodySize/1000, held/1000)
		}
		d.wantNoCharge()
	})
}

// Each announcement repeats a large transaction beside a new small one. The small ones do not keep their messages in memory.
func TestLargePrefillKeepsNoMessage(t *testing.T) {
	runCodedHarness(t, func(d *harness) {
		b := d.propose(d.severalOrderers(toBFT)[3], append(d.txsOfSize(1, 60<<10), d.txs(300)...)...)
		before := heapBytes()
		for i := range uint32(len(b.Txs) - 2) {
			m := announce(b, 0, i+1)
			m.HasIDList = true
			d.receive("a", m)
		}
		if held := heapBytes() - before; held > 1<<20 || !d.driver.blocks.isAnnounced(b.ID()) {
			t.Errorf("one proposal with a body of %d kB holds %d kB", b.BodySize/1000, held/1000)
		}
	})
}

// A block whose verified IDs name more bytes than its header declares is invalid.
func TestOversizedBlockIsGivenUp(t *testing.T) {
	runHarness(t, func(d *harness) {
		b := d.propose(d.severalOrderers(toBFT)[3], d.txsOfSize(2, 1000)...)
		h := b.Header
		h.BodySize = 1500
		b = block.New(d.orderer.SignHeader(h), b.Txs)
		d.receive("a", announce(b, 0))
		f := find[*message.Fetch](d.receive("b", announce(b, 1)), "")
		if len(f) != 1 || len(f[0].Indexes) > 0 {
			t.Fatalf("the peer requests %+v, want the full IDs", f)
		}
		d.receive("a", &message.FetchReply{RequestID: f[0].RequestID, Block: b.ID(), IDs: b.TxIDs()})
		if d.receive("a", announce(b, 0, 1)); d.driver.blocks.refusal(b.ID()) == nil || d.driver.blocks.isAnnounced(b.ID()) {
			t.Error("the block is not given up")
		}
		d.wantNoCharge()
	})
}

// All four orderers are faulty. They announce the largest blocks at many heights, seal those above the next one, and send most of their data. Announcements take little
// memory, and the blocks no more than 64 MiB.
func TestLargeFaultyOrderersTakeBoundedMemory(t *testing.T) {
	runCodedHarness(t, func(d *harness) {
		set := d.severalOrderers(toBFT)
		junk, next := d.propose(set[3], d.txsOfSize(64, 65_000)...), d.ledger.Tip().Height+1
		template, code := announceShards(junk, 0), junk.Code().Body
		coding.Prepare()
		d.onSend = func(wire.PeerID, wire.Lane, []byte) {}
		var all []*message.Announce
		before := heapBytes()
		for _, key := range set {
			for n := range 40 {
				all = append(all, resigned(template, key, next+uint64(n/4), n))
				d.receive("a", all[len(all)-1])
			}
		}
		if held := heapBytes() - before; held > 4<<20 {
			t.Errorf("announcements take %d kB of the heap", held/1000)
		}
		for _, m := range all {
			if m.Header.Height > next && m.Header.Producer == set[0].Public() && m.Header.TimeNano%4 == all[0].Header.TimeNano%4 { // one at each height
				d.receive("a", set.seal(block.New(m.Header, junk.Txs), 0, 1, 2))
			}
			d.receive("a", m)
			for leaf := 0; d.driver.blocks.isAnnounced(m.Header.Header.ID()) && leaf+16 < code.DataLeaves(); leaf += 16 {
				d.receive("a", shardsOf(m.Header.Header.ID(), code, message.PartBody, leaf, 16))
			}
		}
		if held := heapBytes() - before; held > 64<<20 || held < 16<<20 {
			t.Errorf("the blocks take %d MiB of the heap", held>>20)
		}
		runtime.KeepAlive(junk)
		runtime.KeepAlive(code)
	})
}

// A neighbour that only repeats the header of an old block has delivered nothing.
func TestEchoMakesNoNeighbourPreferred(t *testing.T) {
	runHarness(t, func(d *harness) {
		b := d.block(d.txs(1))
		d.receive("a", announce(b, 0))
		time.Sleep(time.Minute) // virtual
		d.driver.PeerUp("stranger", wire.Hello{Base: 1})
		if d.receive("stranger", announce(b)); d.preferred["stranger"] || !d.preferred["a"] {
			t.Errorf("the preferred neighbours are %v, want the one that has delivered the block", d.preferred)
		}
	})
}
