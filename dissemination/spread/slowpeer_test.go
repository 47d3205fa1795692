package spread

import (
	"slices"
	"testing"
	"time"

	"grapevine/dissemination/message"
)

// asksNeighbours reports whether a peer has reported missing leaves of a block to any peer but the producer.
func asksNeighbours(list []sent, d message.Block) bool {
	return slices.ContainsFunc(list, func(x sent) bool {
		m, ok := x.msg.(*message.MissingShards)
		return ok && x.to != producer && m.ShortBlockID == d.ShortID()
	})
}

// The first block takes 3 s on this peer's link, and the shards of the second wait behind it.
func TestBlockQueuedBehindAnotherIsNotRequested(t *testing.T) {
	s, first, second := open("x", 12), described(t, 1, 200_000), described(t, 2, 200_000)
	data := first.BodyCode.DataLeaves()
	s.Announced(start, producer, first, data, true)
	s.Announced(start, producer, second, data, true)
	for leaf := range data {
		s.OnShards(at(15*leaf), names(12)[leaf%12], shardsOf(first, leaf, 1, false))
		if asksNeighbours(run(s, 15*leaf, 15*leaf+14), second) {
			t.Fatalf("the second block is reported after %d ms, while the first is arriving", 15*leaf)
		}
	}
	s.Completed(at(15*data), first.ID)
	if !asksNeighbours(run(s, 15*data, 15*data+300), second) {
		t.Error("the second block is not reported when the link is idle")
	}
}

// The second block's stripes arrive with increasing delays. A peer that has received the first block slowly assumes that the late stripes
// are queued on its link, and waits for them. A peer that was not slow treats them as lost.
func TestPeerThatIsBehindDoesNotTimeSingleStripes(t *testing.T) {
	for _, gap := range []int{1, 15} { // milliseconds between the leaves of the first block
		s, first, second := open("x", 12), described(t, 1, 200_000), described(t, 2, 200_000)
		s.SetMembers(1000)
		data := first.BodyCode.DataLeaves()
		s.Announced(start, producer, first, data, true)
		s.Announced(start, producer, second, data, true)
		for leaf := range data {
			s.OnShards(at(gap*leaf), names(12)[leaf%12], shardsOf(first, leaf, 1, false))
		}
		s.Completed(at(gap*data), first.ID)
		drained(s)
		asks := false
		for leaf := range data - 1 {
			now := gap*data + 15*leaf
			s.OnShards(at(now), names(12)[leaf%12], shardsOf(second, leaf, 1, false))
			asks = asksNeighbours(run(s, now, now+14), second) || asks
		}
		if asks != (gap == 1) {
			t.Errorf("the first block takes %d ms, and the second is reported while it arrives: %v", gap*data, asks)
		}
	}
}

// Three of twelve relays send their shares so slowly that the block, and the one behind it, would take 10 s.
func TestTricklingNeighboursDelayRequestsOnlyBriefly(t *testing.T) {
	s, first, second := open("x", 12), described(t, 1, 200_000), described(t, 2, 200_000)
	data := first.BodyCode.DataLeaves()
	s.Announced(start, producer, first, data, true)
	s.Announced(start, producer, second, data, true)
	for leaf := range data - 50 {
		s.OnShards(start, names(12)[3+leaf%9], shardsOf(first, leaf, 1, false))
	}
	var list []sent
	for i := 0; time.Duration(200*i)*time.Millisecond <= maxEstimatedRest+400*time.Millisecond; i++ {
		s.OnShards(at(200*i), names(12)[i%3], shardsOf(first, data-50+i, 1, false))
		list = append(list, run(s, 200*i, 200*i+199)...)
	}
	if a, b := asksNeighbours(list, first), asksNeighbours(list, second); !a || !b {
		t.Errorf("the trickling block is reported: %v, and the next one: %v", a, b)
	}
}

func TestTricklingAnswerTimesOut(t *testing.T) {
	s, d := open("x", 5), described(t, 1, 30_000)
	s.Announced(start, "p02", d, d.BodyCode.DataLeaves(), true)
	s.requester.sendRequest(start, s.entry(d.ID), s.entry(d.ID).body, "p02", []int{0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11})
	for leaf := range 5 {
		s.OnShards(at(300*leaf), "p02", shardsOf(d, leaf, 1, false))
		run(s, 300*leaf, 300*leaf+299)
	}
	if n := s.Stats().Timeouts; n != 1 {
		t.Errorf("a leaf of the answer arrives every 300 ms, and %d requests time out, want one", n)
	}
}

// In a stream, a block is rated before a slow peer has completed it.
func TestPeerThatIsBehindIsNoRelay(t *testing.T) {
	s := open(producer, 10)
	for height := uint64(1); height <= 40; height++ {
		now, d := 100*int(height), described(t, height, 100_000)
		s.Proposed(at(now), d, Unpooled{Symbols: d.BodyCode.Data})
		by, _, _ := sentAll(s, at(now).Sub(start), time.Millisecond)
		if isBehind := height > 9 && height <= 20; isBehind && by["p04"] > 0 || height == 40 && by["p04"] == 0 {
			t.Fatalf("of block %d the peer that was behind until block 20 gets %d leaves", height, by["p04"])
		}
		for _, p := range names(10) {
			if p != "p04" || height > 20 {
				s.OnBlockComplete(at(now+90), p, &message.BlockComplete{ShortBlockID: d.ShortID(), PoolMisses: d.BodyCode.Data})
			}
		}
	}
}

// The block has less parity than the data that one relay forwards. So no peer can decode the block until the slow relay has delivered.
func TestRelayForWhichMostPeersWaitIsExcluded(t *testing.T) {
	for _, c := range []struct {
		slowRelays, waiting, reports int
		excluded                     bool
	}{{1, 8, 2, true}, {2, 8, 2, true}, {1, 8, 1, false}, {1, 5, 4, false}, {3, 7, 2, false}} {
		s, d := open(producer, 10), described(t, 1, 100_000)
		s.Proposed(start, d, Unpooled{Symbols: d.BodyCode.Data})
		sentAll(s, 0, time.Millisecond)
		slow := names(10)[10-c.slowRelays:]
		report := &message.MissingShards{ShortBlockID: d.ShortID(), Part: message.PartBody, MissingSymbols: 8}
		for leaf, state := range s.entry(d.ID).source.body.leaves {
			if slices.Contains(slow, state.relay) {
				report.Leaves = appendRun(report.Leaves, leaf)
			}
		}
		for i := range c.reports {
			for _, p := range names(c.waiting) {
				s.OnMissingShards(at(250+60*i), p, report)
			}
		}
		for _, p := range names(10) {
			s.OnBlockComplete(at(450), p, &message.BlockComplete{ShortBlockID: d.ShortID(), PoolMisses: d.BodyCode.Data})
		}
		s.Proposed(at(500), described(t, 2, 100_000), Unpooled{Symbols: d.BodyCode.Data})
		by, _, _ := sentAll(s, 500*time.Millisecond, time.Millisecond)
		if (by["p09"] == 0) != c.excluded || by["p00"] == 0 {
			t.Errorf("%+v: of the next block the slow relay gets %d leaves, and a fast one %d", c, by["p09"], by["p00"])
		}
	}
}

// The producer saves its uplink while it spreads a block. But the other neighbours of a peer may all withhold the block.
func TestProducerLeavesOffersToTheMajorityAtFirst(t *testing.T) {
	for _, c := range []struct{ complete, reach, blocks, ms, offers int }{
		{9, 0, 3, 2500, 1}, {5, 0, 3, 2500, 1}, {9, 1, 3, 2500, 1}, {9, 0, 3, 3000, 1},
		{9, 0, 1, 2500, 0}, {9, 1, 1, 2500, 0}, {9, 0, 1, 3000, 1}, {5, 0, 1, 3000, 0},
	} {
		s, d := open(producer, 10), described(t, 1, 100_000)
		s.Proposed(start, d, Unpooled{Symbols: d.BodyCode.Data})
		sentAll(s, 0, time.Millisecond)
		for _, p := range names(c.complete) {
			s.OnBlockComplete(at(200), p, &message.BlockComplete{ShortBlockID: d.ShortID(), PoolMisses: d.BodyCode.Data})
		}
		for height := 2; height <= c.blocks; height++ {
			s.Proposed(at(800*height), described(t, uint64(height), 100_000), Unpooled{})
		}
		s.byID["p09"].reach = c.reach
		all := []message.Run{{Count: d.BodyCode.DataLeaves()}}
		s.OnMissingShards(at(c.ms), "p09", &message.MissingShards{ShortBlockID: d.ShortID(), Part: message.PartBody, MissingSymbols: 8, Leaves: all})
		list, _ := drained(s)
		if offers, _ := only[*message.AvailableShards](list); len(offers) != c.offers {
			t.Errorf("%+v: %d offers", c, len(offers))
		}
		s.OnGetShards(at(c.ms), "p09", &message.GetShards{ShortBlockID: d.ShortID(), Part: message.PartBody, Leaves: all})
		if c.offers > 0 && s.Stats().Served == 0 {
			t.Errorf("%+v: the producer refuses the leaves that it has offered", c)
		}
	}
}
