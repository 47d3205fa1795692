package spread

import (
	"math/bits"
	"slices"
	"testing"
	"time"

	"grapevine/coding"
	"grapevine/dissemination/effect"
	"grapevine/dissemination/message"
	"grapevine/p2p/wire"
)

// wide returns a peer of a network that is not a full mesh. The peer has n neighbours, without the producer.
func wide(n int) *Spreader {
	s := newSpreader("x")
	s.SetMembers(1000)
	for _, p := range names(n) {
		s.PeerUp(start, p)
		s.SetPath(p, wire.Path{Delay: 20 * time.Millisecond})
	}
	return s
}

// claims returns a message that advertises the same latency for all stripes.
func claims(latency uint8) *message.Stripes {
	m := &message.Stripes{}
	for i := range m.Latencies {
		m.Latencies[i] = latency
	}
	return m
}

// claim returns a message that advertises a latency for one stripe only.
func claim(stripe int, latency uint8) *message.Stripes {
	m := &message.Stripes{Latencies: noRoutes()}
	m.Latencies[stripe] = latency
	return m
}

// run runs the spreader for a period of time, and returns the messages that it sends.
func run(s *Spreader, from, upto int) (list []sent) {
	for ms := from; ms <= upto; ms++ {
		if d := s.Deadline(); !d.IsZero() && !d.After(at(ms)) {
			s.Tick(at(ms))
		}
		more, _ := drained(s)
		list = append(list, more...)
	}
	return list
}

// grafted returns the neighbours to which a graft for a stripe was sent, and those to which a prune was sent, in
// order.
func grafted(list []sent, stripe int) (grafts, prunes []wire.PeerID) {
	ms, to := only[*message.Graft](list)
	for i, m := range ms {
		if m.Stripes>>stripe&1 != 0 {
			grafts = append(grafts, to[i])
		}
		if m.Prune>>stripe&1 != 0 {
			prunes = append(prunes, to[i])
		}
	}
	return grafts, prunes
}

func TestParentsAreNearTheProducer(t *testing.T) {
	s := wide(3)
	for i, p := range names(3) {
		s.OnStripes(start, p, claim(5, uint8(50-20*i)))
	}
	grafts, _ := grafted(run(s, 0, 200), 5)
	if !slices.Equal(grafts, names(3)[2:]) {
		t.Fatalf("the parent is %v, want p02, which is the nearest", grafts)
	}
	// Without another route, the peer advertises that it has none. Later it chooses a parent that is not its child.
	s.OnGraft(at(201), "p01", &message.Graft{Stripes: 1 << 5})
	s.OnStripes(at(210), "p02", claim(6, 10))
	list := run(s, 210, 300)
	grafts, prunes := grafted(list, 5)
	if !slices.Equal(prunes, names(3)[2:]) || len(grafts) > 0 {
		t.Fatalf("grafts at %v and prunes at %v: want none at p02, and no parent with a greater latency than this peer had", grafts, prunes)
	}
	told, _ := only[*message.Stripes](list)
	if len(told) == 0 || told[len(told)-1].Latencies[5] != message.NoRoute {
		t.Error("the loss of the route is not advertised to the peers below")
	}
	if grafts, _ = grafted(run(s, 301, 1000), 5); !slices.Equal(grafts, names(1)) {
		t.Errorf("the later parent is %v, want p00, since p01 is a child of this peer", grafts)
	}
}

// Only the producer can have a latency of zero. A neighbour that claims a latency of less than a hop is ignored.
func TestImpossibleLatenciesAreIgnored(t *testing.T) {
	s := wide(2)
	s.OnStripes(start, "p00", claims(0))
	s.OnStripes(start, "p01", claim(5, 50))
	if grafts, _ := grafted(run(s, 0, 200), 5); !slices.Equal(grafts, names(2)[1:]) {
		t.Errorf("the parent is %v, want p01", grafts)
	}
}

func TestRefusedGraftsGoToOtherParents(t *testing.T) {
	s := wide(2)
	s.OnStripes(start, "p00", claim(5, 10))
	s.OnStripes(start, "p01", claim(5, 30))
	run(s, 0, 30)
	s.OnGraft(at(31), "p00", &message.Graft{Prune: 1 << 5})
	if grafts, _ := grafted(run(s, 31, 100), 5); !slices.Equal(grafts, names(2)[1:]) {
		t.Errorf("after the refusal of p00 the parent is %v, want p01", grafts)
	}
}

// A peer accepts children only in stripes that it receives. The number of its children is limited, in total and for
// each neighbour.
func TestChildrenAreBounded(t *testing.T) {
	s := wide(40)
	s.OnGraft(start, "p01", &message.Graft{Stripes: 1})
	if _, prunes := grafted(run(s, 0, 0), 0); !slices.Equal(prunes, names(2)[1:]) {
		t.Fatalf("%v are refused, want p01, since this peer does not receive the stripe", prunes)
	}
	parents, children := names(40)[:stripes/maxPerNeighbour], names(40)[stripes/maxPerNeighbour:]
	for _, p := range parents {
		s.OnStripes(start, p, claims(10))
	}
	run(s, 0, 100)
	countChildren := func() (n int) {
		for i := range s.shared.byStripe {
			n += len(s.shared.byStripe[i].children)
		}
		return n
	}
	s.OnGraft(at(101), children[0], &message.Graft{Stripes: 1<<maxPerNeighbour<<1 - 1})
	if n := countChildren(); n != maxPerNeighbour {
		t.Errorf("one neighbour is a child in %d stripes, want %d", n, maxPerNeighbour)
	}
	for _, p := range children {
		s.OnGraft(at(102), p, &message.Graft{Stripes: 0xff})
	}
	if n := countChildren(); n != s.shared.children || n > maxAllChildren {
		t.Errorf("%d children in all stripes, counted as %d, want at most %d", n, s.shared.children, maxAllChildren)
	}
	s.OnGraft(at(103), "p39", &message.Graft{Stripes: 0xff, Urgent: true})
	if n := countChildren(); n <= maxAllChildren || n > maxUrgentChildren {
		t.Errorf("%d children after an urgent graft, want more than %d", n, maxAllChildren)
	}
	for _, p := range children {
		s.PeerDown(at(104), p)
	}
	if n := countChildren(); n != 0 || s.shared.children != 0 {
		t.Errorf("%d children are left, counted as %d, want none", n, s.shared.children)
	}
}

// begun returns a peer that has parents in all stripes, and an announced block.
func begun(t *testing.T, n int) (*Spreader, message.Block) {
	t.Helper()
	s, d := wide(n), described(t, 1, 200_000)
	for _, p := range names(n) {
		s.OnStripes(start, p, claims(10))
	}
	run(s, 0, 200)
	data := d.BodyCode.DataLeaves()
	s.Announced(at(1000), "p00", d, data+data/8, false)
	run(s, 1000, 1000)
	return s, d
}

// leaf returns the message that carries a leaf.
func leaf(d message.Block, i int) *message.Shards {
	return &message.Shards{ShortBlockID: d.ShortID(), Part: message.PartBody, Span: coding.Span{First: i, Leaves: 1}, Striped: true, Bytes: d.BodyCode.LeafBytes(), Hashes: 9}
}

func TestShardsAreRelayedAlongTheirStripe(t *testing.T) {
	s, d := begun(t, 9)
	b := s.blocks[d.ShortID()]
	own := 0 // a leaf that p00 sends as the parent
	for !s.byID["p00"].link.parentIn.has(b.stripeOf(message.PartBody, own)) {
		own++
	}
	stripe := b.stripeOf(message.PartBody, own)
	s.OnGraft(at(1000), "p03", &message.Graft{Stripes: 1 << stripe})
	s.OnGraft(at(1000), "p04", &message.Graft{Stripes: 1 << stripe})
	s.OnGraft(at(1000), "p05", &message.Graft{Stripes: 1 << ((stripe + 1) % stripes)})
	s.OnBlockComplete(at(1000), "p04", &message.BlockComplete{ShortBlockID: d.ShortID()})
	run(s, 1000, 1000)
	if !s.OnShards(at(1001), "p00", leaf(d, own)) {
		t.Fatal("the shard is not new")
	}
	shards, to := only[*message.Shards](run(s, 1001, 1001))
	if !slices.Equal(to, []wire.PeerID{"p03"}) || !shards[0].Striped || shards[0].Relay {
		t.Errorf("the shard is relayed to %v, want only p03: p04 has the block, and p05 is a child in another stripe", to)
	}
	s.OnShards(at(1002), "p06", leaf(d, own))
	if shards, to := only[*message.Shards](run(s, 1002, 1002)); len(shards) > 0 {
		t.Errorf("a known shard is relayed to %v, want nobody", to)
	}
}

// The ID list of a cold block is not sent as shards, and a complete peer sends no shards of it to its children.
func TestColdBlocksAreSentWithoutTheIDList(t *testing.T) {
	s, d := begun(t, 9)
	for stripe := range stripes {
		s.OnGraft(at(1000), names(9)[1+stripe/8], &message.Graft{Stripes: 1 << stripe})
	}
	run(s, 1000, 1000)
	s.Completed(at(1001), d.ID)
	shards, _ := only[*message.Shards](run(s, 1001, 1001))
	if len(shards) == 0 {
		t.Error("no shards of the body are sent to the children")
	}
	for _, m := range shards {
		if m.Part == message.PartIDList {
			t.Fatalf("leaf %d of the ID list is sent to a child", m.Span.First)
		}
	}
}

// Overdue shards of a stripe are requested, and the neighbour that offers them becomes the stripe's parent.
func TestOverdueStripesAreRepaired(t *testing.T) {
	s, d := begun(t, 9)
	b := s.blocks[d.ShortID()]
	dead := 11
	var missing []int
	now := 1010
	for i := range b.plannedLeaves(message.PartBody) {
		if d := b.stripeOf(message.PartBody, i); d == dead || d == dead+1 || d > 50 { // more leaves than parity replaces
			missing = append(missing, i)
			continue
		}
		s.OnShards(at(now+i/20), "p00", leaf(d, i))
	}
	list := run(s, now, now+300)
	needs, to := only[*message.MissingShards](list)
	if len(needs) == 0 || len(to) < 9 {
		t.Fatalf("%d of %d leaves are missing, and this is reported to %d neighbours, want 9", len(missing), b.planned, len(to))
	}
	for _, r := range needs[0].Leaves {
		for i := r.First; i < r.First+r.Count; i++ {
			if !slices.Contains(missing, i) {
				t.Errorf("leaf %d is reported as missing, though it has arrived", i)
			}
		}
	}
	now += 301
	s.OnAvailableShards(at(now), "p05", &message.AvailableShards{ShortBlockID: d.ShortID(), Part: message.PartBody, Leaves: needs[0].Leaves})
	s.OnAvailableShards(at(now), "p06", &message.AvailableShards{ShortBlockID: d.ShortID(), Part: message.PartBody, Leaves: needs[0].Leaves})
	list = run(s, now, now+offerGapMs)
	asks, of := only[*message.GetShards](list)
	if len(asks) != 2 || of[0] == of[1] {
		t.Errorf("requests were sent to %v, want both neighbours that offer the leaves", of)
	}
	_, grafts := only[*message.Graft](list)
	if !slices.Contains(grafts, wire.PeerID("p05")) || !slices.Contains(grafts, wire.PeerID("p06")) {
		t.Errorf("grafts were sent to %v, want p05 and p06, which offer the leaves", grafts)
	}
}

// Missing shards are reported to the neighbours that have sent others, and to all only if that does not help.
func TestNeighboursThatDeliverAreAskedFirst(t *testing.T) {
	const honest = minProven + 1
	s, d := begun(t, 2*minProven)
	for i := range 4 * honest {
		s.OnShards(at(1010+i/20), names(honest)[i%honest], leaf(d, i))
	}
	_, to := only[*message.MissingShards](run(s, 1014, 4000))
	for i, p := range to {
		if first := i < provenRounds*honest; first && !slices.Contains(names(honest), p) {
			t.Errorf("report %d goes to %s, which has sent nothing", i, p)
		}
	}
	if last := names(2 * minProven)[2*minProven-1]; !slices.Contains(to, last) {
		t.Errorf("%s is never asked, though %d rounds have not helped", last, provenRounds)
	}
}

// A neighbour that has offered shards and not sent them is not asked again, whatever it offers.
func TestOffersAreNotTrustedTwice(t *testing.T) {
	s, d := begun(t, 9)
	needs, _ := only[*message.MissingShards](run(s, 1010, 1500)) // no shard arrives
	if len(needs) == 0 {
		t.Fatal("no shard is reported as missing")
	}
	requested := map[wire.PeerID]int{}
	for now := 1501; now < 4000; now += 50 {
		for _, p := range []wire.PeerID{"p05", "p06"} {
			s.OnAvailableShards(at(now), p, &message.AvailableShards{ShortBlockID: d.ShortID(), Part: message.PartBody, Leaves: []message.Run{{First: 0, Count: 20}}})
		}
		_, to := only[*message.GetShards](run(s, now, now+49))
		for _, p := range to {
			requested[p]++
		}
	}
	if requested["p05"] != 1 || requested["p06"] != 1 {
		t.Errorf("the numbers of requests are %v, want one to each", requested)
	}
}

func TestOfferOfANeighbourThatHasSentShardsIsPreferred(t *testing.T) {
	b := &entry{stats: blockStats{senders: map[wire.PeerID]int{"sender": 1}}}
	offerOf := func(p wire.PeerID) *neighbourLeaves { return &neighbourLeaves{from: &neighbour{id: p}} }

	if !b.better(offerOf("sender"), offerOf("idle"), 5) || b.better(offerOf("idle"), offerOf("sender"), -5) {
		t.Error("a neighbour that has sent nothing is preferred because fewer leaves are requested from it")
	}
	if !b.better(offerOf("idle"), offerOf("other"), -1) || b.better(offerOf("idle"), offerOf("other"), 1) {
		t.Error("of two neighbours that have sent nothing, the one with fewer requested leaves is not preferred")
	}
}

const offerGapMs = int(gatherDelay/time.Millisecond) + 1

// Shards that a neighbour lacks are offered to it when they arrive at this peer later.
func TestMissingShardsAreOfferedWhenTheyArrive(t *testing.T) {
	s, d := begun(t, 9)
	s.OnShards(at(1001), "p00", leaf(d, 3))
	run(s, 1001, 1001)
	s.OnMissingShards(at(1002), "p04", &message.MissingShards{ShortBlockID: d.ShortID(), Part: message.PartBody, Leaves: []message.Run{{First: 3, Count: 1}, {First: 9, Count: 2}}})
	if have, _ := only[*message.AvailableShards](run(s, 1002, 1002)); len(have) != 1 || have[0].Leaves[0] != (message.Run{First: 3, Count: 1}) {
		t.Errorf("the answer is %v, want leaf 3", have)
	}
	s.OnShards(at(1003), "p00", leaf(d, 10))
	have, to := only[*message.AvailableShards](run(s, 1003, 1030))
	if len(have) != 1 || to[0] != "p04" || len(have[0].Leaves) != 1 || have[0].Leaves[0] != (message.Run{First: 10, Count: 1}) {
		t.Errorf("offers were sent to %v: %v, want one to p04 for leaf 10", to, have)
	}
}

// A parent that advertises stripes and delivers nothing is pruned, and excluded for some blocks.
func TestParentsThatDeliverNothingAreExcluded(t *testing.T) {
	s, d := begun(t, 9)
	stripe := bits.TrailingZeros64(uint64(s.byID["p00"].link.parentIn))
	for i := range s.blocks[d.ShortID()].plannedLeaves(message.PartBody) {
		s.OnShards(at(1010+i), "p07", leaf(d, i)) // not from the parents, one of which is p00
	}
	s.Completed(at(2000), d.ID)
	list := run(s, 2000, 2100)
	if s.byID["p00"].link.parentIn != 0 || s.byID["p00"].link.excludedUntil != 1+excludedBlocks {
		t.Errorf("p00 is still the parent in stripes %x, and is excluded until height %d", s.byID["p00"].link.parentIn, s.byID["p00"].link.excludedUntil)
	}
	grafts, prunes := grafted(list, stripe)
	if !slices.Contains(prunes, wire.PeerID("p00")) || slices.Contains(grafts, wire.PeerID("p00")) {
		t.Errorf("for stripe %d grafts were sent to %v and prunes to %v", stripe, grafts, prunes)
	}
}

// The parity that follows the completion of a large block is relayed once.
func TestLateLeavesAreRelayedOnce(t *testing.T) {
	s, d := wide(9), described(t, 1, 1<<20)
	for _, p := range names(8) {
		s.OnStripes(start, p, claims(10))
	}
	run(s, 0, 200)
	data := d.BodyCode.DataLeaves()
	s.Announced(at(200), "p00", d, data+stripes, false)
	b, late := s.entry(d.ID), data
	for !s.byID["p00"].link.parentIn.has(b.stripeOf(message.PartBody, late)) {
		late++
	}
	s.OnGraft(at(200), "p08", &message.Graft{Stripes: 1 << b.stripeOf(message.PartBody, late)})
	for i := range data {
		s.OnShards(at(201), "p00", leaf(d, i))
	}
	drained(s)
	s.Completed(at(201), d.ID)
	for step, want := range []int{1, 0, 0} {
		list, _ := drained(s)
		if shards, _ := only[*message.Shards](list); len(shards) != want {
			t.Errorf("after %d copies of the leaf, %d messages with shards are sent, want %d", step, len(shards), want)
		}
		m := leaf(d, late)
		m.Striped = true
		s.OnShards(at(202), "p00", m)
	}
}

// The producer assigns each stripe to one neighbour, and the stripes of a silent neighbour to others.
func TestProducerAssignsStripes(t *testing.T) {
	s := newSpreader(producer)
	s.SetMembers(1000)
	for _, p := range names(70) {
		s.PeerUp(start, p)
	}
	told, to := only[*message.Stripes](run(s, 0, 200))
	roots := map[int]wire.PeerID{}
	for i, m := range told {
		for stripe, latency := range m.Latencies {
			if latency == 0 {
				roots[stripe] = to[i]
			}
		}
	}
	if len(roots) != stripes || len(told) != stripes {
		t.Fatalf("%d stripes are assigned to %d neighbours, want one to each of %d", len(roots), len(told), stripes)
	}
	d := described(t, 1, 400_000)
	planned := s.Proposed(at(300), d, Unpooled{Symbols: d.BodyCode.Data})
	b, silent := s.blocks[d.ShortID()], roots[b0(s, d)]
	sentTo := map[int][]wire.PeerID{}
	s.byID[silent].relay.minRTT = 40 * time.Millisecond
	for ms := 300; ms < 3000; ms++ {
		if at := s.Deadline(); !at.IsZero() && !at.After(start.Add(time.Duration(ms)*time.Millisecond)) {
			s.Tick(start.Add(time.Duration(ms) * time.Millisecond))
		}
		for _, x := range s.Effects() {
			m, ok := x.(effect.Send)
			if !ok {
				continue
			}
			sh, ok := m.Msg.(*message.Shards)
			if !ok {
				continue
			}
			for i := range sh.Span.Leaves {
				sentTo[sh.Span.First+i] = append(sentTo[sh.Span.First+i], m.To[0])
			}
			if m.To[0] != silent {
				s.OnShardsAck(at(ms+1), m.To[0], &message.ShardsAck{ShortBlockID: sh.ShortBlockID, Part: sh.Part, First: sh.Span.First})
			}
		}
	}
	for i := range planned {
		root := roots[b.stripeOf(message.PartBody, i)]
		if len(sentTo[i]) == 0 || root != silent && sentTo[i][0] != root || root == silent && sentTo[i][len(sentTo[i])-1] == silent {
			t.Fatalf("leaf %d was sent to %v; its stripe belongs to %s, and %s is silent", i, sentTo[i], root, silent)
		}
	}
}

// b0 returns the stripe of a body's first leaf.
func b0(s *Spreader, d message.Block) int { return s.blocks[d.ShortID()].stripeOf(message.PartBody, 0) }

// A slow peer that lacks shards of many blocks sends at most a few more reports than for one block. Otherwise the
// reports would delay the producer.
func TestReportsOnManyBlocksAreFew(t *testing.T) {
	s := open("p99", 5)
	for height := range uint64(40) {
		d := described(t, 1+height, 200_000)
		s.Announced(start, producer, d, d.BodyCode.DataLeaves()+20, true)
		s.OnShards(start, "p01", shardsOf(d, 0, 1, false))
	}
	run(s, 0, 2000)
	_, to := only[*message.MissingShards](run(s, 2001, 12_000))
	told := 0
	for _, p := range to {
		if p == producer {
			told++
		}
	}
	if told < 10*int(time.Second/reportInterval)/2 || told > 10*50 {
		t.Errorf("the producer gets %d reports in 10 s", told)
	}
	for height := range uint64(39) {
		s.Forget(described(t, 1+height, 200_000).ID)
	}
	if needs, _ := only[*message.MissingShards](run(s, 12_001, 13_000)); len(needs) < 5 {
		t.Errorf("after the other blocks are forgotten the producer gets %d reports a second, want at least 5", len(needs))
	}
}
