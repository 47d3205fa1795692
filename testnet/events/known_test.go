package events

import (
	"context"
	"flag"
	"math"
	"testing"
	"time"

	"grapevine/dissemination/arrival"
	"grapevine/testnet/outcome"
	"grapevine/testnet/scenario"
)

// What is known of others' protocols comes out here too.

func play(t testing.TB, protocol string, change func(*scenario.Scenario)) (*scenario.Plan, *outcome.Outcome) {
	t.Helper()
	s := scenario.Defaults()
	s.Name, s.Membership = "test", "static"
	change(&s)
	p, err := s.Plan()
	if err != nil {
		t.Fatal(err)
	}
	o, err := Run(context.Background(), p, protocol, nil)
	if err != nil {
		t.Fatal(err)
	}
	return p, o
}

// hundred is a network of 100 peers with blocks that are small for its links, each of
// which is everywhere before the next is made.
func hundred(blocks int) func(*scenario.Scenario) {
	return func(s *scenario.Scenario) {
		s.Peers, s.Load.Blocks, s.Load.Every = 100, blocks, scenario.Duration(12*time.Second)
		s.Load.BlockSizes, s.Load.TxSize = []scenario.Bytes{20_000}, 1000
		s.Link.Up, s.Link.Down, s.Link.Latency = 1e9, 1e9, scenario.Duration(time.Millisecond)
	}
}

// pushed returns how many peers push alone brought each block to, its producer
// included.
func pushed(o *outcome.Outcome) []float64 {
	reach := make([]float64, len(o.Blocks))
	for _, a := range o.Arrivals {
		if a.Via == arrival.Push || a.Via == arrival.Own {
			reach[a.Height-1]++
		}
	}
	return reach
}

// copies returns how many bodies came to each peer, per block.
func copies(o *outcome.Outcome) float64 {
	bodies, again := 0.0, int64(0)
	for _, p := range o.Peers {
		again += p.DuplicateBytes
	}
	for _, a := range o.Arrivals {
		if a.Via != arrival.Own {
			bodies++
		}
	}
	bodies += float64(again) / float64(o.Blocks[0].Bytes)
	return bodies / float64(len(o.Peers)*len(o.Blocks))
}

// Fabric's push with fan-out 3 reaches 94.4 ± 2.5 of 100 peers with 2.8 copies for
// each; the figures are those of a Monte-Carlo of its algorithm, and agree with what
// Berendea et al. (ICDCS 2020) saw in a cluster. Pull adds 0.06 copies.
func TestSoakFabricPushReachesSomeOfAHundred(t *testing.T) {
	_, o := play(t, "fabric", hundred(100))
	reach := pushed(o)
	mean, square := 0.0, 0.0
	for _, r := range reach {
		mean += r / float64(len(reach))
	}
	for _, r := range reach {
		square += (r - mean) * (r - mean) / float64(len(reach))
	}
	c := copies(o)
	t.Logf("push reaches %.2f ± %.2f of 100; %.3f copies per peer; %+v", mean, math.Sqrt(square), c, o.Row())
	if math.Abs(mean-94.4) > 0.6 || math.Abs(math.Sqrt(square)-2.5) > 0.5 {
		t.Errorf("Fabric's push reaches %.2f ± %.2f of 100 peers: want 94.4 ± 2.5", mean, math.Sqrt(square))
	}
	if c < 2.75 || c > 2.95 {
		t.Errorf("%.3f copies per peer: want about 2.86, of which pull brings 0.06", c)
	}
	if r := o.Row(); r.P99 < 3600 || r.P99 > 4600 {
		t.Errorf("p99 is %v ms: want about 4.3 s, of a pull every 4 s and its wait of a second, or a little less, for catch-up finds some gaps first", r.P99)
	}
}

var knownBlocks = flag.Int("known-blocks", 50, "how many blocks fabric-enhanced spreads in the test of what is known of it")

// Berendea et al.'s push reaches everybody, with one body for each: 1,000 of 1,000 blocks
// in scripts/soak.sh --worlds.
func TestLargeFabricEnhancedReachesAll(t *testing.T) {
	_, o := play(t, "fabric-enhanced", hundred(*knownBlocks))
	whole := 0
	for _, r := range pushed(o) {
		if r == 100 {
			whole++
		}
	}
	c := copies(o)
	t.Logf("%d of %d blocks reach all by push; %.3f copies per peer; %+v", whole, *knownBlocks, c, o.Row())
	if whole < *knownBlocks-1 {
		t.Errorf("%d of %d blocks reached all 100 peers by push: want all but one", whole, *knownBlocks)
	}
	if c < 0.98 || c > 1.05 {
		t.Errorf("%.3f bodies per peer: want about one", c)
	}
}
