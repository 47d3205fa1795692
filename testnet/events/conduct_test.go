package events

import (
	"testing"
	"time"

	"grapevine/internal/p2p/penalty"
	"grapevine/testnet/outcome"
	"grapevine/testnet/scenario"
)

// TestHostile: whatever a third of the peers does, the others get all blocks, and blame nobody
// else.
func TestHostile(t *testing.T) {
	sent := map[string]int64{} // by them
	for _, kind := range []string{scenario.Silent, scenario.Withhold, scenario.Lie, scenario.Forge} {
		p, o := play(t, scenario.Grapevine, func(s *scenario.Scenario) {
			s.Peers, s.Load.Blocks, s.Load.Every = 15, 3, scenario.Duration(5*time.Second)
			s.Load.BlockSizes = []scenario.Bytes{128 << 10}
			s.Faults = []scenario.Fault{{Kind: kind, Share: 0.33}}
		})
		for _, b := range outcome.Judge(p, o) {
			t.Errorf("%s: %s", kind, b)
		}
		dropped := map[int]bool{}
		for _, d := range o.Drops {
			dropped[d.Dropped] = true
		}
		hostile := 0
		for i, pp := range p.PeerPlans {
			if !pp.Hostile {
				continue
			}
			hostile++
			sent[kind] += o.Peers[i].Sent
			if forges := kind == scenario.Forge; dropped[i] != forges || (o.Peers[i].Forged > 0) != forges {
				t.Errorf("%s: peer %d had %d wrong shards refused, and was dropped: %v", kind, i, o.Peers[i].Forged, dropped[i])
			}
		}
		if hostile != 5 || (len(dropped) > 0) != (kind == scenario.Forge) {
			t.Errorf("%s: %d are hostile, and dropped were %v", kind, hostile, dropped)
		}
	}
	if sent[scenario.Silent] > sent[scenario.Withhold] || 2*sent[scenario.Withhold] > sent[scenario.Forge] {
		t.Errorf("hostile peers sent %v bytes: want few, and the silent ones fewest", sent)
	}
}

// TestStrangers: most peers of a small network keep what they get, and nobody knows them yet. Whatever they say of it, the
// others have the first block soon, and the next ones almost as fast as in a network of their own (0.34 s).
func TestStrangers(t *testing.T) {
	for _, kind := range []string{scenario.Silent, scenario.Hoard, scenario.Withhold, scenario.Lie} {
		p, o := play(t, scenario.Grapevine, func(s *scenario.Scenario) {
			s.Peers, s.Membership, s.Load.Blocks, s.Load.Every = 13, scenario.Live, 2, scenario.Duration(5*time.Second)
			s.Faults = []scenario.Fault{{Kind: kind, Peers: []int{5, 6, 7, 8, 9, 10, 11, 12}}}
		})
		took, came := make([]time.Duration, len(o.Blocks)), 0
		for _, a := range o.Arrivals {
			if !p.PeerPlans[a.Peer].Hostile {
				took[a.Height-1] = max(took[a.Height-1], a.At-o.Blocks[a.Height-1].At)
				came++
			}
		}
		if came != 10 || took[0] > 1500*time.Millisecond || took[1] > time.Second {
			t.Errorf("%s: the blocks came %d times, and took %v: want 10 times, and 1.5 s and 1 s at most", kind, came, took)
		}
	}
}

// TestRefusedForAWhile: after its second forgery, a peer is disconnected and refused for a minute.
func TestRefusedForAWhile(t *testing.T) {
	s := scenario.Defaults()
	s.Peers, s.Membership = 3, scenario.Static
	p, err := s.Plan()
	if err != nil {
		t.Fatal(err)
	}
	w, err := newWorld(p, scenario.Grapevine)
	if err != nil {
		t.Fatal(err)
	}
	if err := w.topology.open(t.Context(), w); err != nil {
		t.Fatal(err)
	}
	linked := func(after time.Duration, want bool) {
		t.Helper()
		w.play(w.now + int64(after))
		if got := w.peers[1].flow(2) != nil; got != want || w.peers[0].flow(2) == nil {
			t.Errorf("at %v the two are connected: %v", time.Duration(w.now), got)
		}
	}
	w.charge(w.peers[1], w.peers[2], penalty.Forged, "a lie")
	linked(time.Second, true)
	w.charge(w.peers[1], w.peers[2], penalty.Forged, "a lie")
	linked(time.Second, false)
	linked(57*time.Second, false)
	linked(10*time.Second, true)
	if d := w.out.Drops; len(d) != 1 || d[0].Peer != 1 || d[0].Dropped != 2 {
		t.Errorf("dropped were %+v", d)
	}
}
