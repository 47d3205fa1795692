package events

import (
	"slices"
	"testing"
	"time"

	"grapevine/internal/test/testkit"
	"grapevine/testnet/outcome"
	"grapevine/testnet/scenario"
)

// The named scenarios keep their bounds, as far as they take seconds.
func TestSoakLibraryKeepsItsBounds(t *testing.T) {
	for _, s := range scenario.Library() {
		if s.Peers > 200 {
			continue
		}
		t.Run(s.Name, func(t *testing.T) {
			t.Parallel()
			p, err := s.Plan()
			if err != nil {
				t.Fatal(err)
			}
			o, err := Run(t.Context(), p, scenario.Grapevine, nil)
			if err != nil {
				t.Fatal(err)
			}
			t.Logf("%+v; trace %016x", o.Row(), o.Trace)
			for _, b := range outcome.Judge(p, o) {
				t.Error(b)
			}
		})
	}
}

func TestSoakSlowPeerEndsCloseBehind(t *testing.T) {
	library := scenario.Library()
	s := library[slices.IndexFunc(library, func(s scenario.Scenario) bool { return s.Name == "slow-peer" })]
	for s.Seed = 101; s.Seed <= 109; s.Seed++ {
		p, err := s.Plan()
		testkit.NoError(t, err)
		o, err := Run(t.Context(), p, scenario.Grapevine, nil)
		testkit.NoError(t, err)
		var lags []time.Duration
		for _, a := range o.Arrivals {
			if o.Peers[a.Peer].Class == "slow" {
				lags = append(lags, (a.At - o.Blocks[a.Height-1].At).Round(10*time.Millisecond))
			}
		}
		if len(lags) != s.Load.Blocks || lags[len(lags)-1] > 2*time.Second {
			t.Fatalf("seed %d: the lags are %v, want %d and at most 2 s at the end", s.Seed, lags, s.Load.Blocks)
		}
		t.Logf("seed %d: %v behind at the end, and at most %v", s.Seed, lags[len(lags)-1], slices.Max(lags))
	}
}
