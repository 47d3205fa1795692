package spread

import (
	"slices"
	"testing"
	"time"

	"grapevine/dissemination/message"
	"grapevine/p2p/wire"
)

// Shards that would have to wait for a congested connection go to other relays, or stay queued if no relay has room.
func TestFullConnectionsGetLess(t *testing.T) {
	s, d := open(producer, 10), described(t, 1, 1_000_000)
	full := names(10)[:3]
	for _, p := range names(10) {
		s.SetPath(p, wire.Path{Delay: 25 * time.Millisecond, CongestionWindow: 1 << 20})
	}
	for _, p := range full {
		s.SetPath(p, wire.Path{Delay: 25 * time.Millisecond, CongestionWindow: 4 << 10})
	}
	s.Proposed(start, d, Unpooled{Symbols: d.BodyCode.Data})
	by, leaves, _ := sentAll(s, 0, 50*time.Millisecond)
	for leaf := range s.entry(d.ID).planned {
		if leaves[leaf] != 1 {
			t.Fatalf("leaf %d was sent %d times, want once", leaf, leaves[leaf])
		}
	}
	for _, p := range full {
		if most := by[names(10)[9]]; by[p] == 0 || 2*by[p] > most {
			t.Errorf("%s with a congestion window of 4 KiB got %d leaves, and other relays %d, want at most half", p, by[p], most)
		}
	}
}

// The shards of a relay that is much slower than others are replaced by more parity. If many relays are slow, the
// network is slow, and hardly any additional parity is sent.
func TestShardsOfSlowRelaysAreReplaced(t *testing.T) {
	for _, tc := range []struct {
		slow int
		more bool
	}{{1, true}, {6, false}} {
		s, d := open(producer, 10), described(t, 1, 1_000_000)
		s.Proposed(start, d, Unpooled{Symbols: d.BodyCode.Data})
		slow, answers := names(10)[:tc.slow], map[int][]sent{}
		next, missing, more := map[wire.PeerID]int{}, 0, 0
		for ms := range 600 {
			for _, x := range run(s, ms, ms) {
				m := x.msg.(*message.Shards)
				if m.Striped {
					more += m.Span.Leaves
					continue
				}
				when := ms + 100
				if slices.Contains(slow, x.to) { // one after the other
					when = max(when, next[x.to]+30)
					next[x.to] = when
				}
				answers[when] = append(answers[when], x)
			}
			for _, x := range answers[ms] {
				m := x.msg.(*message.Shards)
				s.OnShardsAck(at(ms), x.to, &message.ShardsAck{ShortBlockID: m.ShortBlockID, Part: m.Part, First: m.Span.First})
			}
			if ms == 400 {
				var absent []message.Run
				for when := ms; when < 3000; when++ {
					for _, x := range answers[when] {
						m := x.msg.(*message.Shards)
						missing += m.Span.Leaves
						absent = append(absent, message.Run{First: m.Span.First, Count: m.Span.Leaves})
					}
				}
				for _, p := range names(10)[tc.slow:] {
					s.OnMissingShards(at(ms), p, missingReportOf(d, missing*d.BodyCode.Leaf, absent...))
				}
			}
		}
		if half := 2*more > missing; missing == 0 || half != tc.more || !half && 4*more > missing {
			t.Errorf("with %d slow relays of 10, which have %d leaves, %d additional leaves are sent", tc.slow, missing, more)
		}
	}
}

// If the links are full, additional parity would only make the queues longer. As soon as this is known, no more
// parity is sent, neither for this block nor for the next one.
func TestFullLinksGetNoMoreParity(t *testing.T) {
	for _, test := range []struct {
		full      bool
		lacking   int // time in milliseconds at which reports of missing shards begin
		more, yet bool
	}{{false, 0, true, true}, {true, 0, true, false}, {true, 500, false, false}} {
		s, d := open(producer, 10), described(t, 1, 1_000_000)
		first := s.Proposed(start, d, Unpooled{Symbols: d.BodyCode.Data})
		answers, went, more := map[int][]sent{}, 0, 0
		for ms := range 5000 {
			for _, x := range run(s, ms, ms) {
				m, ok := x.msg.(*message.Shards)
				if !ok {
					continue
				}
				if m.Striped {
					more += m.Span.Leaves
				}
				when := ms + 100
				if went++; test.full {
					when += min(2*went, 300)
				}
				answers[when] = append(answers[when], x)
			}
			for _, x := range answers[ms] {
				m := x.msg.(*message.Shards)
				s.OnShardsAck(at(ms), x.to, &message.ShardsAck{ShortBlockID: m.ShortBlockID, Part: m.Part, First: m.Span.First})
			}
			if ms >= test.lacking && ms%100 == 0 {
				for _, p := range names(10) {
					s.OnMissingShards(at(ms), p, missingReportOf(d, 100*d.BodyCode.Leaf, message.Run{First: 0, Count: 100}))
				}
			}
		}
		second := s.Proposed(at(5000), described(t, 2, 1_000_000), Unpooled{Symbols: d.BodyCode.Data})
		if (more > 0) != test.more || (second > first) != test.yet {
			t.Errorf("%+v: %d additional leaves are sent, and for the next block %d leaves after %d", test, more, second, first)
		}
	}
}

// Relays whose acknowledgements queue on full links keep their shards.
func TestRelaysWithFullLinksGetMoreTime(t *testing.T) {
	s, d := open(producer, 10), described(t, 1, 1_000_000)
	s.Proposed(start, d, Unpooled{Symbols: d.BodyCode.Data})

	const queueing = 400
	answers := map[int][]sent{}
	for ms := range 10_000 {
		answers[ms+queueing] = run(s, ms, ms)
		for _, x := range answers[ms] {
			if m, ok := x.msg.(*message.Shards); ok {
				s.OnShardsAck(at(ms), x.to, &message.ShardsAck{ShortBlockID: m.ShortBlockID, Part: m.Part, First: m.Span.First})
			}
		}
	}

	b := s.entry(d.ID)
	for leaf := range b.plannedLeaves(message.PartBody) {
		if relays := b.source.body.leaves[leaf].relays; relays != 1 {
			t.Fatalf("leaf %d was sent to %d relays, want 1", leaf, relays)
		}
	}
}

// A relay that reconnects in the middle of a group has nothing in flight from before.
func TestRelayReconnectsWithinABlock(t *testing.T) {
	s, d := open(producer, 5), described(t, 1, 500_000)
	path := wire.Path{Delay: 25 * time.Millisecond, CongestionWindow: 40_000}
	for _, p := range names(5) {
		s.SetPath(p, path)
	}
	s.Proposed(start, d, Unpooled{Symbols: d.BodyCode.Data})
	answers := map[int][]sent{}
	for ms := range 30_000 {
		answers[ms+50] = run(s, ms, ms)
		for _, x := range answers[ms] {
			if m, ok := x.msg.(*message.Shards); ok {
				s.OnShardsAck(at(ms), x.to, &message.ShardsAck{ShortBlockID: m.ShortBlockID, Part: m.Part, First: m.Span.First})
			}
		}
		delete(answers, ms)
		if ms == 60 {
			s.PeerDown(at(ms), "p00")
			s.PeerUp(at(ms), "p00")
			s.SetPath("p00", path)
		}
	}
	for _, n := range s.peers {
		if n.relay.sentBytes != 0 || n.relay.inFlightBytes != 0 || len(s.pacer.queue) > 0 {
			t.Errorf("%s: %d of %d bytes are in flight, and %d batches are queued, want none", n.id, n.relay.sentBytes, n.relay.inFlightBytes, len(s.pacer.queue))
		}
	}
}

// A relay with a lossy connection gets fewer groups than the others, which is possible only if each has several.
func TestRelaysGetSeveralGroupsOfALargeBlock(t *testing.T) {
	const relays = 7
	g := described(t, 1, 500_000).BodyCode
	if _, groups := relayGrouping(g, 0, g.DataLeaves(), relays); groups < 2*relays {
		t.Errorf("%d relays share %d groups, want at least two each", relays, groups)
	}
}
