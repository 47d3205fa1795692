package packets

import (
	"testing"
	"time"

	"grapevine/testnet/outcome"
	"grapevine/testnet/scenario"
)

// A packet takes 1 ms on the narrow link, so a queue of 10 ms holds ten behind the first.
func TestDropTailQueueKeepsTheHeadOfABurstInOrder(t *testing.T) {
	for _, rates := range [][2]scenario.Rate{{8e6, 80e9}, {80e9, 8e6}} {
		link := scenario.Link{Up: rates[0], Down: rates[1], Latency: seconds(0.03), Jitter: seconds(0.0001), Queue: seconds(0.01)}
		linked(t, link, func(p *pair) {
			p.send(50)
			got := p.after(time.Second)
			if len(got) != 11 {
				t.Errorf("rates %v: %d packets came, want 11", rates, len(got))
			}
			for i, h := range got {
				if want := time.Duration(31+i) * time.Millisecond; int(h.number) != i || h.at.Round(time.Millisecond) != want {
					t.Errorf("rates %v: packet %d is %+v, want it after %v", rates, i, h, want)
				}
			}
		})
	}
}

func TestLargeWorldsShareArrivalsSpacingAndRejoins(t *testing.T) {
	for _, orderers := range []int{1, 4} {
		p := planned(t, func(s *scenario.Scenario) {
			s.Peers, s.Orderers, s.Ordering = 5, orderers, scenario.BFT
			s.Link.Queue = seconds(0.1)
			s.Settings.MinBlockInterval = seconds(2)
			s.Load.TxRate, s.Load.Blocks, s.Load.TxPeers, s.Load.Arrivals = 3, 20, []int{1}, scenario.RandomArrivals
			s.Faults = []scenario.Fault{{Kind: scenario.Crash, Peers: []int{4}, At: seconds(2), For: seconds(4)}}
		})
		for _, o := range inBothWorlds(t, p) {
			judge(t, p, o)
			checkArrivals(t, p, o)
			if rejoins := o.Row().Rejoins; len(rejoins) != 1 || !rejoins[0].Rejoined {
				t.Errorf("%s: the rejoins are %v, want that of peer 4", o.World, rejoins)
			}
			for i, b := range o.Blocks[1:] {
				if gap := b.At - o.Blocks[i].At; gap.Round(time.Second/10) < 2*time.Second {
					t.Errorf("%s: block %d follows after %v, want 2s", o.World, b.Height, gap)
				}
			}
		}
	}
}

// checkArrivals checks that each request was sent within 20 ms of the time that the plan has drawn.
func checkArrivals(t *testing.T, p *scenario.Plan, o *outcome.Outcome) {
	t.Helper()
	due := p.DrawArrivals(0)
	for _, q := range o.Requests {
		if late := q.At - p.Load.First.D() - due[0]; late < 0 || late > 20*time.Millisecond {
			t.Fatalf("%s: the request at %v is %v late", o.World, q.At, late)
		}
		due = due[q.Txs:]
	}
}
