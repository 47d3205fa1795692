package processes

import (
	"strings"
	"testing"
	"time"

	"grapevine/internal/p2p/emulation"
	"grapevine/internal/p2p/link"
	"grapevine/testnet/scenario"
)

func TestLinksFollowTheFaultsAndTheirEnds(t *testing.T) {
	sound := link.Path{Delay: time.Second, Loss: 0.5}
	one, pair := []int{1}, []int{1, 2}
	for _, c := range []struct {
		fault scenario.Fault
		path  link.Path // between the peers 1 and 2
		up    int64     // of peer 1
	}{
		{scenario.Fault{Kind: scenario.Cut, Peers: one}, link.Path{Delay: time.Second, Loss: 0.5, IsCut: true}, 2e6},
		{scenario.Fault{Kind: scenario.Cut, Peers: pair}, sound, 2e6},
		{scenario.Fault{Kind: scenario.Cut, Between: pair}, link.Path{Delay: time.Second, Loss: 0.5, IsCut: true}, 2e6},
		{scenario.Fault{Kind: scenario.Loss, Peers: one, Loss: 0.5}, link.Path{Delay: time.Second, Loss: 0.75}, 2e6},
		{scenario.Fault{Kind: scenario.Delay, Peers: pair, Latency: second}, link.Path{Delay: 2 * time.Second, Loss: 0.5}, 2e6},
		{scenario.Fault{Kind: scenario.Slow, Peers: one, Rate: 1e6}, sound, 1e6},
	} {
		c.fault.At, c.fault.For = second, second
		plan := planned(t, func(s *scenario.Scenario) {
			s.Link = scenario.Link{Up: 2e6, Down: 3e6, Latency: second, Loss: 0.5, Queue: second / 100}
			s.Faults = []scenario.Fault{c.fault}
		})
		if err := (WithLinks{}).Check(plan); err != nil {
			t.Fatal(err)
		}

		l := newLinks(plan)
		table := &emulation.Table{Peers: make([]emulation.Peer, plan.Peers)}
		for _, e := range plan.Events {
			if e.Kind == scenario.Propose {
				continue
			}
			l.apply(e)
			l.fill(table)

			if e.Ends() {
				c.path, c.up = sound, 2e6
			}
			own := table.Peers[1].Link
			hasPaths := table.Path(1, 2) == c.path && table.Path(2, 1) == c.path && table.Path(0, 3) == sound
			if !hasPaths || own.Up != c.up || own.Queue != 10*time.Millisecond {
				t.Errorf("after %+v: got %+v, want the path %+v and the rate %d", e, table.Peers, c.path, c.up)
			}
		}
	}
}

func TestLinksDoNotMakeEveryFaultPossible(t *testing.T) {
	for says, fault := range map[string]scenario.Fault{
		"processes are honest": {Kind: scenario.Silent, At: second, Peers: []int{1}},
		"want a later time":    {Kind: scenario.Cut, Between: []int{1, 2}},
	} {
		plan := planned(t, func(s *scenario.Scenario) { s.World, s.Faults = scenario.Events, []scenario.Fault{fault} })
		if err := (WithLinks{}).Check(plan); err == nil || !strings.Contains(err.Error(), says) {
			t.Errorf("%v, want an error that says %q", err, says)
		}
	}
}
