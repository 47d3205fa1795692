package events

import (
	"slices"
	"testing"
	"time"

	"grapevine/internal/test/testkit"
	"grapevine/testnet/outcome"
	"grapevine/testnet/scenario"
)

// enough is what the tests play of scenarios that take long: as few peers and blocks as show what the scenario is there
// to show. nil: the scenario or test in the comment checks the same.
var enough = map[string]func(*scenario.Scenario){
	"capacity":       nil, // txs-bft
	"crash":          func(s *scenario.Scenario) { s.Peers = 20 },
	"crowd":          func(s *scenario.Scenario) { s.Peers = 20 },
	"default":        nil, // TestLargeTheCommittedFiguresAreOfThisCode
	"laggard":        func(s *scenario.Scenario) { s.Peers, s.Classes[0].Peers = 30, []int{29} },
	"liars":          func(s *scenario.Scenario) { s.Peers = 30 },
	"membership":     nil, // the simulation in package membership
	"mixed":          func(s *scenario.Scenario) { s.Load.Blocks = 6 },
	"narrow":         func(s *scenario.Scenario) { s.Load.Blocks = 2 },
	"partition":      func(s *scenario.Scenario) { s.Peers = 15 },
	"regions":        nil, // unequal
	"rejoin":         nil, // TestLargePeerRejoinsUnderLoad
	"slander":        nil, // TestLargeLiarsHaveNoEffect of package membership
	"slow":           nil, // unequal
	"small":          func(s *scenario.Scenario) { s.Peers, s.Load.Blocks = 50, 6 },
	"slow-peer":      func(s *scenario.Scenario) { s.Load.Blocks = 20 },
	"txs-slow-peer":  func(s *scenario.Scenario) { s.Load.Blocks = 5 },
	"three-worlds":   nil, // short-queues
	"steady":         nil, // laggard
	"txs-bft":        func(s *scenario.Scenario) { s.Load.Blocks = 4 },
	"txs-bft-sparse": func(s *scenario.Scenario) { s.Load.Blocks = 3 },
	"txs-mesh":       func(s *scenario.Scenario) { s.Load.Blocks = 4 },
	"txs-sparse":     nil, // txs-bft-sparse
	"txs-loss":       func(*scenario.Scenario) {},
	"txs-loss-high":  nil, // txs-loss
	"txs-bft-loss":   nil, // txs-bft and txs-loss
	"txs-minute":     nil, // only its full length shows a drift
	"unequal":        func(s *scenario.Scenario) { s.Peers, s.Load.Blocks = 30, 3 },
	"warm":           func(s *scenario.Scenario) { s.Peers, s.Load.Blocks = 40, 2 },
}

// The named scenarios keep their bounds, as far as they take seconds.
func TestLargeLibraryKeepsItsBounds(t *testing.T) { playLibrary(t, enough) }

// They keep them as they are, too.
func TestSoakLibraryKeepsItsBounds(t *testing.T) { playLibrary(t, nil) }

func playLibrary(t *testing.T, changes map[string]func(*scenario.Scenario)) {
	for _, s := range scenario.Library() {
		if s.Peers > 200 {
			continue
		}
		if less, is := changes[s.Name]; is {
			if less == nil {
				continue
			}
			less(&s)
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
