package events

import (
	"testing"
	"time"

	"grapevine/testnet/outcome"
	"grapevine/testnet/scenario"
)

// latest returns the longest time that a block from a height on took to an honest peer.
func latest(p *scenario.Plan, o *outcome.Outcome, from uint64) (longest time.Duration) {
	for _, a := range o.Arrivals {
		if a.Height >= from && !p.PeerPlans[a.Peer].Hostile {
			longest = max(longest, a.At-o.Blocks[a.Height-1].At)
		}
	}
	return longest
}

// Small cold blocks that overlap in flight cost few bytes, and the last ones are as fast as the first.
func TestLargeStreamsOfSmallBlocksAreLean(t *testing.T) {
	for size, most := range map[scenario.Bytes]outcome.Figure{12_500: 1.65, 100_000: 1.4} {
		_, o := play(t, scenario.Grapevine, func(s *scenario.Scenario) {
			s.Peers, s.Settings.Neighbours, s.Load.Blocks, s.Load.Every = 50, 16, 24, scenario.Duration(100*time.Millisecond)
			s.Load.First, s.Load.BlockSizes, s.Load.TxSize = scenario.Duration(2*time.Second), []scenario.Bytes{size}, 250
		})
		if row := o.Row(); row.Coverage < 1 || row.Redundancy > most || row.P99 > 270 {
			t.Errorf("blocks of %v: %+v, want at most %v copies and 270 ms", size, row, most)
		}
	}
}

// On fast links, a block that waits for any time-out is a hundred times slower than others. Once the first blocks have shown which
// relays withhold shards, no later one waits for them.
func TestHoardersDelayOnlyTheFirstBlocks(t *testing.T) {
	for _, kind := range []string{scenario.Hoard, scenario.Withhold} {
		p, o := play(t, scenario.Grapevine, func(s *scenario.Scenario) {
			s.Peers, s.Load.Blocks, s.Load.Every, s.Load.BlockSizes = 12, 60, scenario.Duration(100*time.Millisecond), []scenario.Bytes{32 << 10}
			s.Link.Up, s.Link.Down, s.Link.Latency = 1e9, 1e9, scenario.Duration(200*time.Microsecond)
			s.Faults = []scenario.Fault{{Kind: kind, Peers: []int{5, 6, 7, 8, 9, 10, 11}}}
		})
		if took := latest(p, o, 15); took == 0 || took > 10*time.Millisecond {
			t.Errorf("%s: a later block takes %v, want at most 10 ms", kind, took)
		}
	}
}
