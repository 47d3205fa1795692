package packets

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/dissemination/arrival"
	"grapevine/internal/test/testkit"
	"grapevine/testnet/outcome"
	"grapevine/testnet/scenario"
)

func TestFirewallPassesOnlyAnswers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := &network{plan: planned(t, func(s *scenario.Scenario) { s.Peers, s.Accepting = 4, 2 })}
		for i, packet := range []struct {
			from, to int
			passes   bool
		}{{0, 1, true}, {0, 2, false}, {2, 0, true}, {0, 2, true}, {1, 2, false}, {2, 3, false}, {3, 2, false}} {
			if n.passesFirewalls(packet.from, packet.to) != packet.passes {
				t.Errorf("packet %d: want %+v", i, packet)
			}
		}

		time.Sleep(firewallMemory + 1) // virtual
		if n.passesFirewalls(0, 2) {
			t.Error("the firewall never forgets")
		}
	})
}

// Peer 2 loses its link to the orderer. It gets blocks through peer 1, unless both are behind firewalls.
func TestLargeFirewallsLeaveNoDetour(t *testing.T) {
	for accepting, height := range map[int]uint64{1: 0, 2: 1} {
		p := planned(t, func(s *scenario.Scenario) {
			s.Peers, s.Accepting = 3, accepting
			s.Load.Blocks, s.Load.BlockSizes = 1, []scenario.Bytes{1000}
			s.Faults = []scenario.Fault{{Kind: scenario.Cut, Between: []int{2, 0}, At: seconds(0.5)}}
		})
		for _, o := range inBothWorlds(t, p) {
			if o.Peers[1].Height != 1 || o.Peers[2].Height != height {
				t.Errorf("%s, accepting %d: heights %d and %d, want 1 and %d", o.World, accepting, o.Peers[1].Height, o.Peers[2].Height, height)
			}
		}
	}
}

// The orderer's link to peer 2 is faulty during the first of two blocks. A sound link takes 20 ms, and a detour 40.
func TestLargeLinkFaultSparesOtherLinks(t *testing.T) {
	for name, f := range map[string]scenario.Fault{
		"missing": {Kind: scenario.Cut},
		"cut":     {Kind: scenario.Cut, At: seconds(0.5)},
		"loss":    {Kind: scenario.Loss, At: seconds(0.5), Loss: 0.999999},
		"delay":   {Kind: scenario.Delay, At: seconds(0.5), Latency: seconds(0.1)},
	} {
		f.Between, f.For = []int{0, 2}, seconds(1.5)
		p := planned(t, func(s *scenario.Scenario) {
			s.Peers, s.Faults = 3, []scenario.Fault{f}
			s.Load.Blocks, s.Load.Every = 2, seconds(120) // time to dial again
			s.Load.TxSize, s.Load.BlockSizes = 250, []scenario.Bytes{250}
		})
		for _, o := range inBothWorlds(t, p) {
			judge(t, p, o)
			for _, d := range o.Deliveries() {
				isAffected := d.Peer == 2 && d.Block == 0
				if o.World == scenario.Packets && !isAffected {
					testkit.AtMost(t, name+": latency on the other links", d.Latency, 40*time.Millisecond-time.Microsecond)
				} else if isLate := d.Latency >= 40*time.Millisecond; isLate != isAffected {
					t.Errorf("%s, %s: peer %d has block %d after %v", name, o.World, d.Peer, d.Height, d.Latency)
				}
			}
		}
	}
}

func TestLargePlacedLeadersLeadInTurn(t *testing.T) {
	p := planned(t, func(s *scenario.Scenario) {
		s.Peers, s.Orderers, s.Ordering, s.Leaders = 5, 4, scenario.BFT, []int{3, 1}
		s.Load.TxRate, s.Load.Blocks, s.Load.TxPeers = 2, 2, []int{4}
		s.Faults = []scenario.Fault{{Kind: scenario.Crash, Leader: true, At: seconds(1.9)}}
	})
	for _, o := range inBothWorlds(t, p) {
		judge(t, p, o)
		var producers []int
		for _, a := range o.Arrivals {
			if a.Via == arrival.Own {
				producers = append(producers, a.Peer)
			}
		}
		producers = slices.Compact(producers)
		if changes := o.Row().LeaderChanges; !slices.Equal(producers, p.Leaders) || changes != 1 {
			t.Errorf("%s: the producers are %v, with %d changes: want %v", o.World, producers, changes, p.Leaders)
		}
	}
}

func TestLargeLoadsKeepTheirSizesOriginsAndTimes(t *testing.T) {
	p := planned(t, func(s *scenario.Scenario) {
		s.Peers, s.Accepting = 4, 2
		s.Load.TxRate, s.Load.TxSize, s.Load.Blocks, s.Load.TxPeers = 10, 250, 2, []int{1}
		s.Load.Extra = []scenario.TxLoad{
			{Name: "bulk", TxRate: 100, TxSize: 30_000, TxPeers: []int{3}, At: seconds(2), For: seconds(0.1)},
		}
	})
	for _, o := range append(inBothWorlds(t, p), playing(t, p, gossipsub)) {
		judge(t, p, o)
		bytes := 0
		for _, b := range o.Blocks {
			bytes += b.Bytes
		}
		loads := o.Row().Loads
		if bytes != 20*250+10*30_000 || len(loads) != 2 || loads[0].Acknowledged != 20 || loads[1].Acknowledged != 10 {
			t.Errorf("%s, %s: the blocks have %d bytes, and the loads are %+v", o.World, o.Protocol, bytes, loads)
		}

		isMisplaced := func(q outcome.Request) bool {
			l := o.Loads[q.Load]
			return q.Peer != l.TxPeers[0] || q.At < l.At.D() || q.At > (l.At+l.For).D()
		}
		if i := slices.IndexFunc(o.Requests, isMisplaced); i >= 0 {
			t.Errorf("%s, %s: request %+v", o.World, o.Protocol, o.Requests[i])
		}
	}
}

// Members behind firewalls report how many peers they reach. Without these reports the leader chooses them as relays,
// and blocks take several times as long.
func TestLargeWorldsAgreeBehindFirewalls(t *testing.T) {
	p := planned(t, func(s *scenario.Scenario) {
		s.Peers, s.Accepting, s.Load.Blocks = 9, 4, 3
	})
	runs := inBothWorlds(t, p)
	inEvents, inPackets := runs[0].Row().P90, runs[1].Row().P90
	t.Logf("p90 is %v ms in events, and %v ms in packets", inEvents, inPackets)
	testkit.AtMost(t, "factor between the worlds", max(inEvents/inPackets, inPackets/inEvents), 1.999)
}
