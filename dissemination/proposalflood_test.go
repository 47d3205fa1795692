package dissemination

import (
	"math"
	"testing"
	"time"

	"grapevine/block"
	"grapevine/block/sig"
	"grapevine/chain"
	"grapevine/coding"
	"grapevine/dissemination/message"
	"grapevine/p2p/wire"
)

// Announcements share a lane and its rate limit with the orderers' votes. A faulty orderer cannot make an honest peer fill that lane.

// invalidOn returns a block whose only transaction has expired.
func (d *harness) invalidOn(parent block.Tip, nonce uint64) *block.Block {
	return d.blockOn(parent, []*block.Tx{d.orderer.SignTx(d.genesis.ID(), block.TxFields{Nonce: nonce, Expiry: parent.Height})})
}

// countRelays passes the announcements of blocks to the peer, and returns how many of them it relays to at least one neighbour.
func (d *harness) countRelays(next func(i uint64) *block.Block) (relays int) {
	for i := range uint64(40) {
		sent := d.receive("a", announce(next(i), 0))
		relays += min(len(find[*message.Announce](sent, "b"))+len(find[*message.Announce](sent, "c")), 1)
	}
	return relays
}

// An invalid block leaves no room for another one at its height. The peer relays only the first, and gets the block for which its orderer waits.
func TestFewInvalidProposalsAreRelayed(t *testing.T) {
	runHarness(t, func(d *harness) {
		d.orderer = d.severalOrderers(toBFT)[3]
		if relays := d.countRelays(func(i uint64) *block.Block { return d.invalidOn(d.ledger.Tip(), i) }); relays != 1 {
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
		if relays := d.countRelays(func(uint64) *block.Block { return b }); relays != 1 {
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
		if sent := d.spread(d.propose(set[3], d.txs(1)...)); len(find[*message.Announce](sent, "a")) != 1 {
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
		if relays := d.countRelays(func(uint64) *block.Block { return b }); relays != 1 {
			t.Errorf("the peer relays one block %d times", relays)
		}
		d.wantNoCharge()
	})
}

// Each new height has room for more proposals. A faulty orderer withholds their shards, and the peer asks an honest neighbour for them. That
// must cost less than the lane allows: a backlog would later hold up the request for a block that the chain needs.
func TestWithheldProposalsLeaveRoomOnTheLane(t *testing.T) {
	runCodedHarness(t, func(d *harness) {
		set, txs := d.severalOrderers(toBFT), d.txs(81)
		junk := d.propose(set[3], d.txsOfSize(4, 10_000)...)
		template, start := announceShards(junk, junk.Code().Body.Leaves()), time.Now()
		var cost time.Duration
		count := func(sent []sentMessage) {
			for _, s := range sent {
				if s.to == "b" && s.msg.Lane() == wire.Bodies {
					cost += laneCost(s.msg, message.Size(s.msg))
				}
			}
		}
		for _, tx := range txs {
			b := d.propose(set[3], tx)
			count(d.receive("a", set.seal(b, 0, 1, 3)))
			if count(d.receive("a", announce(b, 0))); d.ledger.Tip() != b.Tip() {
				t.Fatalf("the sealed block at height %d is not appended", b.Height)
			}
			<-d.accepted
			for _, ahead := range []uint64{4, 4, 4, 28} {
				m := *template
				h := junk.Header
				h.Height, h.TimeNano = b.Height+ahead, time.Now().UnixNano()
				m.Header, m.Pulled = d.orderer.SignHeader(h), true
				count(d.receive("a", &m))
				time.Sleep(time.Microsecond) // virtual; the blocks differ in their times
			}
			time.Sleep(70 * time.Millisecond) // virtual
		}
		if took := time.Since(start); cost > took/2 {
			t.Errorf("in %v the peer's requests cost %v of a neighbour's lane", took, cost)
		}
		b := d.propose(set[0], d.txsOfSize(1, 500)...)
		defer d.await(b.ID())()
		if d.receive("b", announce(b, 0)); d.driver.blocks.checked(b.ID()) == nil {
			t.Error("the block of another orderer is ignored")
		}
		d.wantNoCharge()
	})
}

// While the chain stands, the peer requests the shards of all withheld proposals again and again. Its neighbours wait for the shards, and then
// refuse. These requests delay no other message on their lanes.
func TestRefusedShardsLeaveRoomOnTheLane(t *testing.T) {
	runCodedHarness(t, func(d *harness) {
		junk := d.propose(d.severalOrderers(toBFT)[3], d.txsOfSize(64, 60_000)...)
		template, list := announceShards(junk, 0), junk.Code().List
		for i := range uint64(40) {
			m, h := *template, junk.Header
			h.Height, h.TimeNano = h.Height+max(i/4, i-min(i, 12)), h.TimeNano+int64(i)
			m.Header = d.orderer.SignHeader(h)
			d.receive("a", &m)
			for leaf := range list.DataLeaves() {
				d.receive("a", shardsOf(m.Header.Header.ID(), list, message.PartIDList, leaf, 1))
			}
		}
		lane := newRateLimit(laneBurst, nil)
		var longest time.Duration
		for range 300 {
			time.Sleep(50 * time.Millisecond) // virtual
			for _, s := range d.settle() {
				var delay time.Duration
				if s.to != "a" && s.msg.Lane() == wire.Bodies {
					delay = max(lane.spend(s.to, laneCost(s.msg, message.Size(s.msg)))-laneBurst, 0)
					longest = max(longest, delay)
				}
				if m, ok := s.msg.(*message.GetShards); ok {
					refusal := &message.Shards{ShortBlockID: m.ShortBlockID, Part: m.Part, Span: coding.Span{Leaves: 1}}
					time.AfterFunc(delay+m.Wait/2, func() { d.driver.Receive(s.to, refusal.Lane(), message.Encode(refusal)) })
				}
			}
		}
		if longest > 0 {
			t.Errorf("a message waits on the lane of an honest neighbour for %v", longest)
		}
		d.wantNoCharge()
	})
}

// A peer with an empty chain ignores the announcements of a neighbour that claims to have deleted the block. They do not count against the
// block's orderer.
func TestIgnoredAnnouncementsCountAgainstNoOrderer(t *testing.T) {
	runHarnessWith(t, harnessConfig{seed: 1, maxSnapshot: math.MaxUint64, isBFT: true}, func(d *harness) {
		d.driver.PeerUp("faulty", wire.Hello{Base: 2})
		b := d.propose(d.lead(d.orderer), d.txs(1)...)
		for range 8 {
			d.receive("faulty", announce(b, 0))
		}
		if d.receive("b", announce(b, 0)); d.driver.blocks.checked(b.ID()) == nil {
			t.Error("the block of a correct orderer is ignored")
		}
	})
}

// A sealed block is admitted, whatever faulty orderers have proposed.
func TestSealedBlockFitsAmongManyProposals(t *testing.T) {
	runCodedHarness(t, func(d *harness) {
		set, txs := d.severalOrderers(toBFT), d.txsOfSize(4, 10_000)
		b := d.propose(set[3], txs...)
		for _, faulty := range []sig.Key{set[3], set[2], set[1]} { // three keys, as in a larger set
			for i := range uint64(40) {
				m, h := *announceShards(b, 0), b.Header
				h.Producer, h.Height, h.TimeNano = faulty.Public(), h.Height+max(i/4, i-min(i, 12)), h.TimeNano+1+int64(i)
				m.Header = faulty.SignHeader(h)
				d.receive("a", &m)
			}
		}
		d.receive("b", set.seal(b, 0, 1, 3))
		d.receive("b", announceShards(b, 0))
		code := b.Code().Body
		if d.deliverData("b", b, code, code.DataLeaves()); d.ledger.Tip() != b.Tip() {
			t.Error("the sealed block is not appended")
		}
		d.wantNoCharge()
	})
}
