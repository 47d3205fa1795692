package spread

import (
	"maps"
	"slices"
	"testing"
	"time"

	"grapevine/dissemination/message"
	"grapevine/p2p/wire"
)

// reportOf returns what a member with a number of neighbours besides the producer sends when it knows of 13 members.
func reportOf(t *testing.T, neighbours int) *message.Stripes {
	t.Helper()
	s := open("self", neighbours)
	for _, n := range s.peers {
		s.SupportsForests(start, n.id)
	}
	s.SetKnownMembers(13)
	list, _ := drained(s)
	reports, to := only[*message.Stripes](list)
	want := []wire.PeerID{producer}
	if len(s.peers) <= 6 { // all relays need to know of an isolated member
		want = s.idsOf(func(*neighbour) bool { return true })
	}
	if !slices.Equal(to, want) {
		t.Fatalf("the report goes to %v, want %v", to, want)
	}
	return reports[0]
}

// relaysOf returns the neighbours that get shards of a cold block, which the producer proposes at a second that equals its height.
func relaysOf(t *testing.T, s *Spreader, height uint64) []wire.PeerID {
	t.Helper()
	d, begin := described(t, height, 200_000), time.Duration(height)*time.Second
	s.Proposed(start.Add(begin), d, Unpooled{Symbols: d.BodyCode.Data})
	by, _, _ := sentAll(s, begin, 50*time.Millisecond)
	return slices.Sorted(maps.Keys(by))
}

func TestRelaysThatReachFewPeersAreLeftOut(t *testing.T) {
	for name, c := range map[string]struct{ members, reporters, reach, wantRelays int }{
		"half are behind firewalls":       {12, 6, 6, 6},
		"they lack a single neighbour":    {12, 6, 10, 12},
		"too few would remain":            {12, 8, 7, 12},
		"only three accept connections":   {12, 9, 3, 3},
		"a liar would be the only relay":  {2, 1, 0, 2},
		"a third and one more are enough": {12, 7, 7, 5},
	} {
		s := open(producer, c.members)
		for _, p := range names(c.members)[c.members-c.reporters:] {
			s.OnStripes(start, p, reportOf(t, c.reach))
		}
		if got, want := relaysOf(t, s, 1), names(c.wantRelays); !slices.Equal(got, want) {
			t.Errorf("%s: the relays are %v, want %v", name, got, want)
		}
	}
}

func TestAllRelayAgainIfThoseLeftOutGetNoBlock(t *testing.T) {
	s := open(producer, 12)
	for _, p := range names(12)[6:] {
		s.OnStripes(start, p, reportOf(t, 6))
	}
	for i, c := range []struct{ wantRelays, complete int }{{6, 12}, {6, 6}, {12, 12}} {
		height := uint64(i + 1)
		if got := relaysOf(t, s, height); len(got) != c.wantRelays {
			t.Errorf("block %d has the relays %v, want %d", height, got, c.wantRelays)
		}
		d := described(t, height, 1)
		for _, p := range names(c.complete) {
			s.OnBlockComplete(at(1000*int(height)+300), p, &message.BlockComplete{ShortBlockID: d.ShortID()})
		}
	}
}

// withIsolatedMembers returns a peer with 12 neighbours besides the producer, of which the last ones reach only four.
func withIsolatedMembers(t *testing.T, self wire.PeerID, isolated int) *Spreader {
	t.Helper()
	s := open(self, 12)
	for _, p := range names(12)[12-isolated:] {
		s.OnStripes(start, p, reportOf(t, 3))
	}
	return s
}

// Members wait for all of three relays while these upload a large block. No other relay would be faster.
func TestTheOnlyRelaysKeepTheirRoleAfterALateBlock(t *testing.T) {
	s := withIsolatedMembers(t, producer, 9)
	relaysOf(t, s, 1)

	d := described(t, 1, 200_000)
	all := []message.Run{{Count: d.BodyCode.DataLeaves()}}
	waiting := &message.MissingShards{ShortBlockID: d.ShortID(), Part: message.PartBody, MissingSymbols: 1, Leaves: all}
	for _, ms := range []int{1300, 1500} {
		for _, p := range names(12) {
			s.OnMissingShards(at(ms), p, waiting)
		}
	}
	for _, p := range names(7) {
		s.OnBlockComplete(at(1600), p, &message.BlockComplete{ShortBlockID: d.ShortID()})
	}

	if got := relaysOf(t, s, 2); !slices.Equal(got, names(3)) {
		t.Errorf("the relays are %v, want the three that accept connections", got)
	}
}

// Eight faulty neighbours of the producer refuse the other four, withhold all shards, and claim to have the block.
func TestIsolatedMinorityRelaysAgainIfItGetsNoBlock(t *testing.T) {
	s := withIsolatedMembers(t, producer, 4)
	relaysOf(t, s, 1)

	d := described(t, 1, 200_000)
	for _, p := range names(8) {
		s.OnBlockComplete(at(1300), p, &message.BlockComplete{ShortBlockID: d.ShortID()})
	}
	if got := relaysOf(t, s, 2); len(got) != 12 {
		t.Errorf("the relays are %v, want all", got)
	}
}

func TestRelaysTakeOverTheSharesOfIsolatedMembers(t *testing.T) {
	d := described(t, 1, 400_000)
	for isolated, wantBodies := range map[int]int{0: 3, 6: 3, 9: 9, 12: 13} {
		s := withIsolatedMembers(t, "self", isolated)
		if got := s.uploadLimit(s.addBlock(start, d)) / d.BodyBytes; got != wantBodies {
			t.Errorf("with %d isolated neighbours of 13 a relay uploads %d bodies, want %d", isolated, got, wantBodies)
		}
	}
}

func TestProducerSendsToAllIfNobodyCanRelay(t *testing.T) {
	s := withIsolatedMembers(t, producer, 12)
	d := described(t, 1, 200_000)
	s.Proposed(start, d, Unpooled{Symbols: d.BodyCode.Data})

	list, _ := drained(s)
	shards, to := only[*message.Shards](list)
	leaves := map[wire.PeerID]int{}
	for i, m := range shards {
		leaves[to[i]] += m.Span.Leaves
	}
	for _, p := range names(12) {
		if leaves[p] != d.BodyCode.DataLeaves() {
			t.Errorf("%s gets %d leaves, want %d", p, leaves[p], d.BodyCode.DataLeaves())
		}
	}
}

func TestReachIsReportedOnlyWhileMembersAreMissing(t *testing.T) {
	s := open("self", 3)
	s.SupportsForests(start, producer)
	var got []int
	for _, known := range []int{5, 9, 9, 5, 5} {
		s.SetKnownMembers(known)
		list, _ := drained(s)
		reports, _ := only[*message.Stripes](list)
		for _, m := range reports {
			got = append(got, m.Children)
		}
	}
	if !slices.Equal(got, []int{4, 0}) {
		t.Errorf("the reports are %v, want one of 4 neighbours, and its withdrawal", got)
	}
}
