package events

import (
	"os"
	"slices"
	"testing"
	"time"

	"grapevine/internal/test/seeds"
	"grapevine/internal/test/testkit"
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
			seeds.CheckCostly(t, Run, s)
		})
	}
}

// Other tests run those of these scenarios that CI has time for.
func TestSoakLoadScenariosKeepTheirChecks(t *testing.T) {
	if os.Getenv("GRAPEVINE_LOADS") == "" {
		t.Skip("a campaign: run scripts/soak.sh --loads")
	}
	for _, s := range seeds.Files(t, loadScenarios, scenario.Events) {
		t.Run(s.Name, func(t *testing.T) {
			t.Parallel()
			seeds.Check(t, Run, s, knownLimits[s.Name]...)
		})
	}
}

// knownLimits has the bounds of "Known limits" in docs/benchmarks.md that a scenario's checks cannot express, each with its missed goal.
var knownLimits = map[string][]seeds.Bound{
	"cut-wide":          {seeds.Rejoin.AtMost(13_000, 19_000)},                                  // 11 s
	"firewall-overload": {seeds.NewLeaders.AtMost(2, 4)},                                        // no new leader
	"loss-large":        {seeds.Refused.AtMost(0, 1000)},                                        // nothing refused in any run
	"slow-links-burst":  {seeds.AllP99.AtMost(72_000, 120_000), seeds.Refused.AtMost(130, 160)}, // a p99 of 30 s
	"sparse-narrow":     {seeds.NewLeaders.AtMost(4, 8)},                                        // no new leader
}

const loadScenarios = "../bench/load/"

// loadScenario returns a scenario of testnet/bench/load.
func loadScenario(name string) scenario.Scenario {
	return testkit.Must(scenario.Find(loadScenarios + name + ".toml"))
}

func milliseconds(n int) scenario.Duration {
	return scenario.Duration(time.Duration(n) * time.Millisecond)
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
