package events

import (
	"testing"
	"time"

	"grapevine/dissemination/arrival"
	"grapevine/testnet/scenario"
)

// With a fan-out of 2, push reaches all of three live peers, unless it chooses others. The blocks are made after the
// verdicts, and before the connections end.
func TestPushPassesOverDeadMembers(t *testing.T) {
	const blocks = 20
	for _, membership := range []string{scenario.Live, scenario.Static} {
		_, o := play(t, scenario.Grapevine, func(s *scenario.Scenario) {
			s.Peers = 5
			s.Membership = membership
			s.Settings.Fanout = 2
			s.Settings.Mode = "push"
			s.Faults = []scenario.Fault{{Kind: scenario.Crash, At: scenario.Duration(time.Second), Peers: []int{3, 4}}}

			s.Load.Blocks = blocks
			s.Load.First = scenario.Duration(12 * time.Second)
			s.Load.Every = scenario.Duration(500 * time.Millisecond)
			s.Load.BlockSizes = []scenario.Bytes{1000}
			s.Load.TxSize = 1000
		})

		pushed := 0
		for _, a := range o.Arrivals {
			if a.Via == arrival.Push {
				pushed++
			}
		}
		if pushed != 2*blocks {
			t.Errorf("with %s membership, %d of %d arrivals are by push", membership, pushed, 2*blocks)
		}
	}
}
