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
	if !slices.Equal(to, []wire.PeerID{producer}) {
		t.Fatalf("the report goes to %v, want the orderer", to)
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
		"too few would remain":            {12, 8, 4, 12},
		"a liar would be the only relay":  {2, 1, 0, 2},
		"a third and one more are enough": {12, 7, 5, 5},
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
