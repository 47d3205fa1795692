package spread

import (
	"slices"
	"testing"
	"time"

	"grapevine/block"
	"grapevine/coding"
	"grapevine/dissemination/effect"
	"grapevine/dissemination/message"
	"grapevine/p2p/wire"
)

// ordererOfFour returns the spreader of orderer c, which is connected to a, b and f. The first byte of an orderer's key is its name.
func ordererOfFour() *Spreader {
	s := New(Config{Self: "c"}, 1)
	s.SetOrderers(message.Orderers{Peers: map[block.PublicKey]wire.PeerID{{'a'}: "a", {'b'}: "b", {'c'}: "c", {'f'}: "f"}, Root: "a", NeedSeal: true})
	for _, p := range []wire.PeerID{"a", "b", "f"} {
		s.PeerUp(start, p)
	}
	return s
}

// A block is decided, and lacks the signature of orderer c. Its faulty producer sends c one leaf at a time, requested or not, each
// just before c would lose patience. Then c gets the block from another orderer.
func TestTrickleKeepsNoBlockFromOrderer(t *testing.T) {
	for _, isPlanned := range []bool{true, false} {
		c, d := ordererOfFour(), described(t, 1, 1<<20)
		d.Signer, d.Producer = block.PublicKey{'f'}, "f"
		planned := 0
		if isPlanned {
			planned = d.BodyCode.DataLeaves()
		}
		c.Announced(start, "f", d, planned, true)
		b := c.entry(d.ID)
		c.IDListDecoded(start, d.ID, func(int) bool { return false })
		send := func(now time.Time, from wire.PeerID, leaf int) {
			c.OnShards(now, from, b.shardsOf(message.PartBody, coding.Span{First: leaf, Leaves: 1}))
		}
		var queue []int // of f
		for leaf := range planned {
			queue = append(queue, leaf)
		}
		now := start
		for rebuilt := false; !rebuilt && now.Before(start.Add(10*time.Minute)); now = now.Add(100 * time.Millisecond) {
			c.Tick(now)
			list, others := drained(c)
			for _, x := range others {
				_, ok := x.(effect.Rebuild)
				rebuilt = rebuilt || ok
			}
			requests, to := only[*message.GetShards](list)
			for i, m := range requests {
				for _, r := range m.Leaves {
					for leaf := r.First; leaf < r.First+r.Count && m.Part == message.PartBody; leaf++ {
						if to[i] == "f" {
							queue = append(queue, leaf)
						} else {
							send(now, to[i], leaf)
						}
					}
				}
			}
			if len(queue) > 0 && (!isPlanned || b.stats.messages == 0 || now.Sub(b.pace.lastAt)+100*time.Millisecond >= b.silence()) {
				send(now, "f", queue[0])
				queue = queue[1:]
			}
		}
		if took := now.Sub(start); took > 2*time.Second {
			t.Errorf("planned %v: the orderer waits for the block for %v", isPlanned, took)
		}
	}
}

// The orderer that has signed a block learns which leaves are missing, also if another one claims to have produced the block.
func TestSignerGetsReportsDespiteFalseProducer(t *testing.T) {
	c, d := ordererOfFour(), described(t, 1, 1<<20)
	d.Signer = block.PublicKey{'a'}
	for _, d.Producer = range []wire.PeerID{"a", "f"} {
		c.Announced(start, d.Producer, d, d.BodyCode.DataLeaves(), true)
	}
	c.Tick(start.Add(firstReportAfter))
	c.Completed(start.Add(firstReportAfter), d.ID)
	list, _ := drained(c)
	_, missing := only[*message.MissingShards](list)
	_, complete := only[*message.BlockComplete](list)
	if !slices.Contains(missing, "a") || !slices.Contains(complete, "a") {
		t.Errorf("missing leaves are reported to %v, and the complete block to %v", missing, complete)
	}
}

// An orderer that claims the leader's block cannot have it relayed again, unless the leader is gone and the block needs another source.
func TestOnlyTheSignerNamesRelays(t *testing.T) {
	for _, isGone := range []bool{false, true} {
		c, d := ordererOfFour(), described(t, 1, 1<<20)
		d.Signer = block.PublicKey{'a'}
		for _, d.Producer = range []wire.PeerID{"a", "f"} {
			c.Announced(start, d.Producer, d, d.BodyCode.DataLeaves(), true)
		}
		if isGone {
			c.PeerDown(start, "a")
		}
		m := leaf(d, 7)
		m.Relay, m.Striped = true, true
		c.OnShards(start, "f", m)
		list, _ := drained(c)
		if _, to := only[*message.Shards](list); len(to) > 0 != isGone {
			t.Errorf("the leader is gone: %v: the shards are relayed to %v", isGone, to)
		}
	}
}

// A neighbour that refuses a request after its time-out has answered, and can be asked again.
func TestLateRefusalEndsTheWait(t *testing.T) {
	s, d := New(Config{Self: "c"}, 1), described(t, 1, 1<<20)
	s.PeerUp(start, "a")
	s.Announced(start, "a", d, 0, true)
	s.Tick(start.Add(time.Second))
	drained(s)
	s.OnShards(start.Add(time.Second), "a", &message.Shards{ShortBlockID: d.ShortID(), Part: message.PartIDList})
	s.Tick(start.Add(5 * time.Second))
	list, _ := drained(s)
	if requests, _ := only[*message.GetShards](list); len(requests) == 0 {
		t.Error("the only holder is not asked again")
	}
}

// The proposals of 21 faulty orderers lose against a block. They push out neither that block nor an earlier one.
func TestLostProposalsPushOutNoBlock(t *testing.T) {
	c, first, second := ordererOfFour(), described(t, 1, 1<<20), described(t, 2, 1<<20)
	c.Announced(start, "a", first, 0, true)
	c.Accepted(start, block.Tip{Height: 1, ID: first.ID})
	for i := range byte(21 * 4) {
		lost := second
		lost.ID[2] = 1 + i
		c.Announced(start, "f", lost, 0, true)
	}
	c.Announced(start, "a", second, 0, true)
	c.Accepted(start, block.Tip{Height: 2, ID: second.ID})
	for _, d := range []message.Block{first, second} {
		drained(c)
		c.OnGetShards(start, "b", &message.GetShards{ShortBlockID: d.ShortID(), Part: message.PartBody, Leaves: []message.Run{{Count: 1}}})
		list, _ := drained(c)
		if shards, _ := only[*message.Shards](list); len(shards) != 1 || shards[0].Bytes == 0 {
			t.Errorf("the shards of the block at height %d are refused", d.Height)
		}
	}
}

// A withheld proposal stays as long as the chain is idle. The requests that its producer never answers do not pile up.
func TestUnansweredRequestsAreForgotten(t *testing.T) {
	c, d := ordererOfFour(), described(t, 1, 1<<20)
	c.Announced(start, "f", d, 0, true)
	lateAfter := func(idle time.Duration) int {
		for now := c.Deadline(); now.Before(start.Add(idle)); now = c.Deadline() {
			c.Tick(now)
			drained(c)
		}
		return len(c.entry(d.ID).retry.late)
	}
	if early, late := lateAfter(2*lateAnswerTTL), lateAfter(time.Hour); late > early {
		t.Errorf("the peer keeps %d requests after two minutes, and %d after an hour", early, late)
	}
}

// withheld announces a block whose orderer plans to send all data, and sends none.
func withheld(t *testing.T, s *Spreader, now time.Time, signer byte, height uint64, i int) message.Block {
	d := described(t, height, 256<<10)
	d.Signer, d.ID = block.PublicKey{signer}, block.ID{signer, byte(i), byte(i >> 8)}
	s.Announced(now, "f", d, d.BodyCode.DataLeaves(), true)
	return d
}

// Withheld proposals of other orderers neither slow down nor use up the reports on the leader's block.
func TestWithheldProposalsDelayNoRepair(t *testing.T) {
	reports := func(faulty int) int {
		c := ordererOfFour()
		c.Accepted(start, block.Tip{Height: 1, ID: withheld(t, c, start, 'b', 1, 0).ID})
		d := withheld(t, c, start, 'b', 2, 1)
		for i := range 4 * faulty {
			withheld(t, c, start, byte(200+i/4), 2, i)
		}
		for now := c.Deadline(); now.Before(start.Add(2 * time.Second)); now = c.Deadline() {
			c.Tick(now)
		}
		list, _ := drained(c)
		sent, _ := only[*message.MissingShards](list)
		return len(slices.DeleteFunc(sent, func(m *message.MissingShards) bool { return m.ShortBlockID != d.ShortID() }))
	}
	if usual, got := reports(0), reports(21); usual == 0 || got != usual {
		t.Errorf("the peer sends %d reports on the leader's block, and %d without faulty orderers", got, usual)
	}
}

// repairedByA ticks until a time, while neighbour a offers and sends all leaves that the peer asks it for. It
// accepts the blocks that can be rebuilt, and returns the longest time that one of them has taken.
func repairedByA(s *Spreader, upto time.Time) (longest time.Duration) {
	for now := s.Deadline(); !now.IsZero() && !now.After(upto); now = s.Deadline() {
		s.Tick(now)
		for list, others := drained(s); len(list)+len(others) > 0; list, others = drained(s) {
			reports, to := only[*message.MissingShards](list)
			for i, m := range reports {
				if to[i] == "a" {
					s.OnAvailableShards(now, "a", &message.AvailableShards{ShortBlockID: m.ShortBlockID, Part: m.Part, Leaves: m.Leaves})
				}
			}
			requests, to := only[*message.GetShards](list)
			for i, m := range requests {
				for _, r := range m.Leaves {
					for leaf := r.First; leaf < r.First+r.Count; leaf++ {
						if b := s.blocks[m.ShortBlockID]; to[i] == "a" {
							s.OnShards(now, "a", b.shardsOf(m.Part, coding.Span{First: leaf, Leaves: 1}))
						}
					}
				}
			}
			for _, x := range others {
				if r, ok := x.(effect.Rebuild); ok {
					longest = max(longest, now.Sub(s.entry(r.Block).firstSeen))
					s.Completed(now, r.Block)
				}
			}
		}
		for _, b := range slices.Clone(s.byHeight) {
			if b.body.complete && b.block.Height == s.tip+1 {
				s.Accepted(now, block.Tip{Height: b.block.Height, ID: b.block.ID})
			}
		}
	}
	return longest
}

// A peer outside the trees needs a repair for each block. It keeps up with a leader of forty blocks a second.
func TestRepairKeepsUpWithTheLeader(t *testing.T) {
	const blocks, perSecond = 200, 40
	s := New(Config{Self: "p"}, 1)
	s.SetOrderers(message.Orderers{Peers: map[block.PublicKey]wire.PeerID{{'b'}: "b", {'c'}: "c"}, Root: "b", NeedSeal: true})
	s.SetMembers(500)
	s.PeerUp(start, "a")
	s.PeerUp(start, "f")
	var longest time.Duration
	for h := 1; h <= blocks; h++ {
		now := start.Add(time.Duration(h) * time.Second / perSecond)
		longest = max(longest, repairedByA(s, now))
		d := described(t, uint64(h), 16<<10)
		d.Signer, d.ID = block.PublicKey{'b'}, block.ID{'b', byte(h)}
		s.Announced(now, "a", d, d.BodyCode.DataLeaves(), true)
		s.entry(d.ID).retry.checkAt = now // so that repairedByA reads the effects at once
	}
	if longest = max(longest, repairedByA(s, start.Add(time.Minute))); s.tip != blocks || longest > 200*time.Millisecond {
		t.Errorf("the peer has %d of %d blocks, and one has taken %v", s.tip, blocks, longest)
	}
}

// A faulty orderer's proposal far above the tip does not end the exclusion of a relay that has withheld shards.
func TestFarProposalEndsNoExclusion(t *testing.T) {
	c := ordererOfFour()
	c.SetMembers(500)
	c.Accepted(start, block.Tip{Height: 1, ID: withheld(t, c, start, 'c', 1, 0).ID})
	for _, p := range []wire.PeerID{"a", "b", "f", "p", "q"} {
		c.PeerUp(start, p)
		c.SupportsForests(start, p)
	}
	c.byID["q"].excludeRelay(1)
	withheld(t, c, start, 'f', 29, 0)
	f := c.forest(forestID(block.PublicKey{'c'}))
	f.assignStripes(start)
	if n := f.link(c.byID["q"]).childIn.count(); n > 0 {
		t.Errorf("the excluded relay gets %d stripes", n)
	}
}

// A relay may withhold its share of a proposal. The other orderers can vote without it, and need no repair.
func TestProposalNeedsNoSingleRelay(t *testing.T) {
	for _, others := range []int{0, 2, 4, 10} {
		for _, bytes := range []int{20 << 10, 50 << 10, 100 << 10} {
			s, d := ordererOfFour(), described(t, 1, bytes)
			for _, p := range names(others) {
				s.PeerUp(start, p)
			}
			s.sender.model.lossShare = minLossShare
			s.Proposed(start, d, Unpooled{Symbols: d.BodyCode.Data})
			by, leaves, _ := sentAll(s, 0, 100*time.Millisecond)
			for relay, share := range by {
				if len(leaves)-share < d.BodyCode.DataLeaves() && len(leaves) < d.BodyCode.Leaves() { // a code may have too little parity
					t.Errorf("%d bytes, %d relays: %s has %d of %d leaves, and %d are needed", bytes, len(by), relay, share, len(leaves), d.BodyCode.DataLeaves())
				}
			}
		}
	}
}

// A faulty leader gives nearly all of its block to orderer c alone. Ten other peers report that they lack all of it.
func TestOrdererOffersABlockToOtherPeersOnce(t *testing.T) {
	c := ordererOfFour()
	d := withheld(t, c, start, 'f', 1, 0)
	held := d.BodyCode.DataLeaves() - 1
	for leaf := range held {
		c.OnShards(start, "f", c.entry(d.ID).shardsOf(message.PartBody, coding.Span{First: leaf, Leaves: 1}))
	}
	offered := func(to wire.PeerID) (leaves int) {
		c.PeerUp(start, to)
		drained(c)
		c.OnMissingShards(start, to, &message.MissingShards{ShortBlockID: d.ShortID(), Part: message.PartBody, Leaves: []message.Run{{Count: held}}})
		list, _ := drained(c)
		offers, _ := only[*message.AvailableShards](list)
		for _, m := range offers {
			for _, r := range m.Leaves {
				leaves += r.Count
			}
		}
		return leaves
	}
	total := 0
	for i := range 10 {
		total += offered(wire.PeerID(rune('0' + i)))
	}
	if toOrderer := offered("a"); total < held || total > d.BodyCode.Leaves() || toOrderer != held {
		t.Errorf("of %d leaves, %d are offered to other peers, and %d to an orderer", held, total, toOrderer)
	}
}
