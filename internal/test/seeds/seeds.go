// Package seeds judges a scenario on the seeds 1 to 5, so that no check passes by the choice of its seed.
//
// A bound applies to the median of the five runs, and a wider one to the worst. The invariants hold in every run.
package seeds

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"

	"grapevine/internal/files/dirglob"
	"grapevine/internal/test/testkit"
	"grapevine/testnet/outcome"
	"grapevine/testnet/scenario"
)

const (
	count = 5
	// width is the factor by which the worst run may miss a bound of a scenario's checks.
	width = 2
)

// World plays a plan, as events.Run does.
type World func(ctx context.Context, p *scenario.Plan, protocol string, progress func(float64)) (*outcome.Outcome, error)

// Check runs a scenario with each seed. The test fails if most runs miss the scenario's checks or the median of a bound, or if one run
// misses the widened checks or the worst value of a bound.
func Check(t testing.TB, world World, s scenario.Scenario, bounds ...Bound) {
	t.Helper()
	check(t, world, s, bounds, false)
}

// CheckCostly is Check for a scenario of which CI has no time for five runs. Outside campaigns, it ends after a first run that misses nothing.
func CheckCostly(t testing.TB, world World, s scenario.Scenario, bounds ...Bound) {
	t.Helper()
	check(t, world, s, bounds, !testkit.IsCampaign())
}

func check(t testing.TB, world World, s scenario.Scenario, bounds []Bound, mayEndEarly bool) {
	t.Helper()
	misses := map[string][]string{} // by what is bounded: a text for each run that misses the bound on the median
	for s.Seed = 1; s.Seed <= count; s.Seed++ {
		plan, err := s.Plan()
		testkit.NoError(t, err)
		o, err := world(t.Context(), plan, scenario.Grapevine, nil)
		testkit.NoError(t, err)
		row := o.Row()
		t.Logf("seed %d: %s", s.Seed, summary(row))

		if breaches := outcome.Judge(plan, o); len(breaches) > 0 {
			misses["the checks"] = append(misses["the checks"], fmt.Sprintf("seed %d: %s", s.Seed, strings.Join(breaches, "; ")))
		}
		plan.Checks = widened(plan.Checks)
		for _, breach := range outcome.Judge(plan, o) {
			t.Errorf("seed %d, with the checks for the worst run: %s", s.Seed, breach)
		}

		for _, b := range bounds {
			if breach := b.breach(row, b.median); breach != "" {
				misses[b.figure.name] = append(misses[b.figure.name], fmt.Sprintf("seed %d: %s", s.Seed, breach))
			}
			if breach := b.breach(row, b.worst); breach != "" {
				t.Errorf("seed %d, with the bound for the worst run: %s", s.Seed, breach)
			}
		}
		if mayEndEarly && len(misses) == 0 {
			return
		}
	}

	for what, list := range misses {
		if len(list) > count/2 {
			t.Errorf("%d of %d runs miss the bounds on %s:\n%s", len(list), count, what, strings.Join(list, "\n"))
		}
	}
}

// widened returns the checks for the worst run.
func widened(c scenario.Checks) scenario.Checks {
	for _, d := range []*scenario.Duration{&c.Reach, &c.P99, &c.Max, &c.Noticed, &c.AllP99, &c.OwnP99, &c.Rejoin} {
		*d *= width
	}
	for _, f := range []*float64{&c.Redundancy, &c.Drift, &c.Estimated, &c.TxDrift, &c.Copies} {
		*f *= width
	}
	c.Bytes *= width
	c.Coverage = max(1-width*(1-c.Coverage), 0)
	return c
}

// summary returns the main figures of a run.
func summary(r outcome.Row) string {
	if r.Txs == nil {
		return fmt.Sprintf("p99 %.0f ms, %.2f copies", r.P99, r.Redundancy)
	}
	return fmt.Sprintf("own p99 %.0f ms, all p99 %.0f ms, %.2f copies, %.3f of the link, %d refused, %d new leaders %v",
		r.Txs.OwnP99, r.Txs.AllP99, r.Txs.Copies, r.Txs.CommittedShare, r.Txs.Refused, r.LeaderChanges, r.Rejoins)
}

// Files returns the scenarios of a world in a directory. There must be one. A file that names no world is one of the
// event world.
func Files(t testing.TB, dir, world string) (list []scenario.Scenario) {
	t.Helper()
	for _, path := range testkit.Must(dirglob.Match(dir, "*.toml")) {
		s, err := scenario.Find(path)
		testkit.NoError(t, err)
		list = append(list, s)
	}

	list = slices.DeleteFunc(list, func(s scenario.Scenario) bool { return s.World != world })
	if len(list) == 0 {
		t.Fatalf("no file of the world %s is in %s", world, dir)
	}
	return list
}
