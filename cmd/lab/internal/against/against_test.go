package against

import (
	"context"
	"errors"
	"math"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"grapevine/block"
	"grapevine/cmd/internal/cli"
	"grapevine/internal/test/testkit"
	"grapevine/testnet/outcome"
	"grapevine/testnet/scenario"
)

// program returns a program whose runs are ordinary ones with a change.
func program(change func(r *Run)) Program {
	return func(_ context.Context, _ Case, seed uint64) (Run, error) {
		r := Run{Row: outcome.Row{
			Seed:    seed,
			Txs:     &txFigures{Acknowledged: 1000, OwnP50: 300, OwnP99: 400, AllP50: 350, AllP99: 500, Copies: 1.2, CommittedTxs: 100},
			Rejoins: []outcome.Rejoin{{Rejoined: true, Took: 5000, Observed: 20_000}},
		}}
		change(&r)
		return r, nil
	}
}

var ordinary = program(func(*Run) {})

func compare(t *testing.T, before, after Program) Report {
	c := Comparison{Old: before, New: after, Seed: 1, MinSeeds: 1, Jobs: 2}
	return c.Run(t.Context(), []Case{{Name: "import", File: "import.toml"}}, func(int, Result) {})
}

func TestEachFigureCanBeWorseOrBetter(t *testing.T) {
	for name, change := range map[string]func(*Run){
		"all p99":       func(r *Run) { r.Txs.AllP99 *= 1.2 },
		"own p50":       func(r *Run) { r.Txs.OwnP50 *= 1.2 },
		"copies":        func(r *Run) { r.Txs.Copies *= 1.2 },
		"committed":     func(r *Run) { r.Txs.CommittedTxs = 0 },
		"refused":       func(r *Run) { r.Txs.Refused = 20 },
		"new leaders":   func(r *Run) { r.LeaderChanges = 1 },
		"rejoining":     func(r *Run) { r.Rejoins[0] = outcome.Rejoin{Took: outcome.Figure(math.NaN()), Observed: 20_000} },
		"failed checks": func(r *Run) { r.HasFailedChecks = true },
	} {
		worse := compare(t, ordinary, program(change))
		found := worse[0].Differences
		if worse.Err() == nil || len(found) != 1 || found[0].Figure != name {
			t.Errorf("%s: %v, %v: want only that figure, and a failure", name, found, worse.Err())
		}

		better := compare(t, program(change), ordinary)
		if better.Err() != nil || !better[0].has(Better) {
			t.Errorf("%s, the other way round: %v, %v", name, better[0], better.Err())
		}
	}
}

func TestSmallChangesPass(t *testing.T) {
	for factor, wantSeeds := range map[outcome.Figure]int{1: 1, 1.14: minSeeds} {
		got := compare(t, ordinary, program(func(r *Run) { r.Txs.AllP99 *= factor }))[0]
		if len(got.Differences) > 0 || got.Seeds != wantSeeds {
			t.Errorf("a factor of %v: %v, want the same after %d seeds", factor, got, wantSeeds)
		}
	}
}

func TestChangesAreToldFromNoise(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	noisy := func(factor, noise float64) Program {
		return program(func(r *Run) { r.Txs.AllP99 *= outcome.Figure(factor * math.Exp(noise*rng.NormFloat64())) })
	}

	for _, c := range []struct {
		factor, noise float64
		least, most   int // failures of 1,000
	}{
		{1, 0.05, 0, 0},
		{1, 0.5, 0, 6},
		{1.3, 0.05, 950, 1000},
		{2, 0.2, 950, 1000},
	} {
		failures := 0
		for range 1000 {
			if compare(t, noisy(1, c.noise), noisy(c.factor, c.noise)).Err() != nil {
				failures++
			}
		}
		if failures < c.least || failures > c.most {
			t.Errorf("%+v: %d failures", c, failures)
		}
	}
}

func TestGrossChangesOfSomeSeedsAreWorse(t *testing.T) {
	for name, change := range map[string]func(*Run){
		"all p99":       func(r *Run) { r.Txs.AllP99 *= 4 },
		"committed":     func(r *Run) { r.Txs.CommittedTxs /= 4 },
		"failed checks": func(r *Run) { r.HasFailedChecks = true },
	} {
		everyThirdSeed := func(first uint64) Program {
			return program(func(r *Run) {
				if r.Seed%3 == first {
					change(r)
				}
			})
		}

		if got := compare(t, ordinary, everyThirdSeed(1)); got.Err() == nil {
			t.Errorf("%s: %v, want a failure", name, got)
		}
		if got := compare(t, everyThirdSeed(2), everyThirdSeed(1)); got.Err() != nil {
			t.Errorf("%s: %v, although the old program has such runs too", name, got)
		}
	}
}

func TestMarginalChecksRarelyFlagTheSameProgram(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	for _, share := range []float64{0.05, 0.2, 0.5, 0.8} {
		marginal := program(func(r *Run) { r.HasFailedChecks = rng.Float64() < share })
		failures := 0
		for range 2000 {
			if compare(t, marginal, marginal).Err() != nil {
				failures++
			}
		}
		if failures > 10 {
			t.Errorf("with failed checks in %v of the runs, %d of 2,000 comparisons fail", share, failures)
		}
	}
}

// breaching returns a lab program that reports a breach.
func breaching(t *testing.T, breach string) Program {
	path := filepath.Join(t.TempDir(), "lab")
	script := "#!/bin/sh\necho '[{}]'\necho " + cli.ShellQuoted(breach) + " >&2\nexit 6\n"
	testkit.NoError(t, os.WriteFile(path, []byte(script), 0o755))
	return Lab(path)
}

func TestBrokenInvariantFailsAtOnce(t *testing.T) {
	plan := &scenario.Plan{PeerPlans: make([]scenario.PeerPlan, 1)}
	plan.Load.TxRate = 1
	breaches := outcome.Judge(plan, &outcome.Outcome{
		Peers:    make([]outcome.Peer, 1),
		Blocks:   []outcome.Block{{Height: 1, ID: block.ID{1}}},
		Arrivals: []outcome.Arrival{{Height: 1, ID: block.ID{1}}, {Height: 1, ID: block.ID{2}}},
		LostTxs:  []string{"one"},
	})
	if len(breaches) != 4 {
		t.Fatalf("got %q, want a breach of each invariant", breaches)
	}

	for _, breach := range breaches {
		broken := breaching(t, breach)
		err := compare(t, broken, broken)[0].NewErr
		if err == nil || err.Error() != "seed 1: "+breach {
			t.Errorf("got %v, want %s", err, breach)
		}
	}

	late := breaching(t, "the tip, height 1, came late")
	testkit.NoError(t, compare(t, late, late).Err())
}

func TestWhatAProgramCannotRunIsListed(t *testing.T) {
	refusing := func(context.Context, Case, uint64) (Run, error) { return Run{}, errors.New("unknown key") }

	unknown := compare(t, refusing, ordinary)
	if unknown.Err() == nil {
		t.Error("a comparison of nothing passes")
	}

	var text strings.Builder
	partly := slices.Concat(unknown, compare(t, ordinary, ordinary))
	testkit.NoError(t, partly.Write(&text))
	if partly.Err() != nil || !strings.Contains(text.String(), "import: the old program cannot run it: unknown key") {
		t.Errorf("%v:\n%s", partly.Err(), &text)
	}

	if slices.Concat(partly, compare(t, refusing, refusing)).Err() == nil {
		t.Error("a failure of the new program passes")
	}
}

func TestDefaultListHasWholeNodesForLoss(t *testing.T) {
	cases, err := List{Path: "../../../../testnet/bench/against.txt", Seed: 1, Drawn: t.TempDir()}.Read()
	testkit.NoError(t, err)

	names, lossy := map[string]bool{}, 0
	for _, c := range cases {
		if names[c.Name] {
			t.Errorf("%s is listed twice", c.Name)
		}
		names[c.Name] = true

		if testkit.Must(scenario.Find(c.File)).Link.Loss > 0 {
			lossy++
			if !strings.HasSuffix(c.command(), "--world packets") {
				t.Errorf("%s has no whole nodes", c.command())
			}
		}
	}
	if lossy == 0 || !names["slow-uplink"] {
		t.Errorf("%d lossy cases among %v", lossy, names)
	}
}

func TestWrongListsAreRefused(t *testing.T) {
	for text, want := range map[string]string{
		"# nothing":         "names no scenario",
		"\nmissing.toml":    "list:2: reading scenario",
		"loss":              "ends in .toml",
		"draw odd 3":        "want a class",
		"draw mixed plenty": "the count of draw",
	} {
		list := List{Path: filepath.Join(t.TempDir(), "list"), Drawn: t.TempDir()}
		testkit.NoError(t, os.WriteFile(list.Path, []byte(text), 0o644))

		_, err := list.Read()
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v, want %q", text, err, want)
		}
	}
}
