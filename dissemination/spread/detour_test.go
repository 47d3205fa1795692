package spread

import (
	"slices"
	"testing"
	"time"

	"grapevine/dissemination/message"
	"grapevine/p2p/wire"
)

// Shards that travel along another stripe are relayed there a limited number of times, even by peers that already
// have them. Only the parent in that stripe can ask for that again.
func TestShardsTakeAnotherStripe(t *testing.T) {
	s, d := begun(t, 9)
	own := s.blocks[d.ShortID()].stripeOf(message.PartBody, 7)
	other := (own + 1) % stripes
	s.OnGraft(at(1000), "p03", &message.Graft{Stripes: 1 << own})
	s.OnGraft(at(1000), "p05", &message.Graft{Stripes: 1 << other})
	run(s, 1000, 1000)
	m := leaf(d, 7)
	m.ViaStripe = other + 1
	var all []wire.PeerID
	for i := range 3000 {
		if s.OnShards(at(1001+i), s.shared.byStripe[other].parent.id, m); i == 0 {
			before := s.Stats().Relayed
			if s.OnShards(at(1001), "p03", m); s.Stats().Relayed != before {
				t.Error("another neighbour has the shards relayed again")
			}
		}
		shards, to := only[*message.Shards](run(s, 1001+i, 1001+i))
		if all = append(all, to...); len(to) > 0 && shards[0].ViaStripe != m.ViaStripe {
			t.Errorf("relayed along stripe number %d, want %d", shards[0].ViaStripe, m.ViaStripe)
		}
	}
	if limit := s.uploadLimit(s.blocks[d.ShortID()]) / m.Bytes; limit >= 3000 || !slices.Equal(all, slices.Repeat([]wire.PeerID{"p05"}, limit)) {
		t.Errorf("relayed %d times, want %d times to p05", len(all), limit)
	}
}

// If a third of the relays withhold shards, the producer sends more shards along the stripes of the other relays.
// Hardly any shard of the next block goes to the withholding relays.
func TestStripesOfWithholdingRelaysAreAvoided(t *testing.T) {
	s := newSpreader(producer)
	s.SetMembers(1000)
	for _, p := range names(70) {
		s.PeerUp(start, p)
		s.SetPath(p, wire.Path{Delay: 20 * time.Millisecond})
	}
	run(s, 0, 200)
	withholds := func(p wire.PeerID) bool { return p < "p23" }
	var before int
	for height := range uint64(2) {
		d := described(t, height+1, 400_000)
		proposedAt := 1000 * int(height+1)
		planned := s.Proposed(at(proposedAt), d, Unpooled{Symbols: d.BodyCode.Data})
		b, received, answers := s.blocks[d.ShortID()], newBitset(d.BodyCode.Leaves()), map[int][]sent{}
		withheld, detours, done := 0, 0, 0
		for ms := proposedAt; ms < proposedAt+900 && done == 0; ms++ {
			for _, x := range run(s, ms, ms) {
				if m, ok := x.msg.(*message.Shards); ok {
					answers[ms+40] = append(answers[ms+40], x)
					if withholds(x.to) {
						withheld++
					}
					if m.ViaStripe > 0 {
						detours++
					}
				}
			}
			for _, x := range answers[ms] {
				m := x.msg.(*message.Shards)
				s.OnShardsAck(at(ms), x.to, &message.ShardsAck{ShortBlockID: m.ShortBlockID, Part: m.Part, First: m.Span.First})
				if !withholds(x.to) {
					for i := range m.Span.Leaves {
						received.add(m.Span.First + i)
					}
				}
			}
			if since := ms - proposedAt; since >= 100 && since%20 == 0 {
				if received.count()*d.BodyCode.Leaf >= d.BodyCode.Data {
					done = since
				}
				var missing []message.Run
				for i := range b.plannedLeaves(message.PartBody) {
					if !received.has(i) {
						missing = appendRun(missing, i)
					}
				}
				for _, p := range names(70) {
					s.OnMissingShards(at(ms), p, missingReportOf(d, d.BodyCode.Data-received.count()*d.BodyCode.Leaf, missing...))
				}
			}
		}
		if done == 0 || done > 400 {
			t.Errorf("block %d of %d leaves was complete after %d ms, with %d withheld messages and %d detours; want at most 400 ms", height+1, planned, done, withheld, detours)
		}
		if height == 0 && detours == 0 || height == 1 && 10*withheld > before {
			t.Errorf("block %d: %d messages went to withholding relays, after %d for the block before, with %d detours", height+1, withheld, before, detours)
		}
		before = withheld
	}
}

// If the only neighbour that announced a block does not answer, all other neighbours are asked.
func TestOthersAreAskedWhenTheAnnouncerIsSilent(t *testing.T) {
	s, d := newSpreader("p99"), described(t, 1, 20<<10) // the producer is not a neighbour
	for _, p := range names(5) {
		s.PeerUp(start, p)
	}
	s.Announced(start, "p00", d, 0, true)
	requested := map[wire.PeerID]bool{}
	for ms := 0; ms < 20_000; ms += 10 {
		s.Tick(at(ms))
		list, _ := drained(s)
		_, to := only[*message.GetShards](list)
		for _, p := range to {
			requested[p] = true
		}
	}
	if len(requested) != 5 {
		t.Errorf("in 20 s requests were sent to %v, want all five neighbours", requested)
	}
}
