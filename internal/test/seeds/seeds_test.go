package seeds

import (
	"context"
	"os"
	"regexp"
	"testing"
	"time"

	"grapevine/internal/files/dirglob"
	"grapevine/internal/test/testkit"
	"grapevine/testnet/outcome"
	"grapevine/testnet/scenario"
)

// verdict records whether a check has failed.
type verdict struct {
	testing.TB
	hasFailed bool
}

func (v *verdict) Errorf(string, ...any) { v.hasFailed = true }

// bySeed is a world in which the membership converges after so many seconds, and the peers refuse as many transactions.
type bySeed struct {
	values [count]int
	runs   int
}

func (w *bySeed) run(_ context.Context, p *scenario.Plan, _ string, _ func(float64)) (*outcome.Outcome, error) {
	w.runs++
	value := w.values[p.Seed-1]
	return &outcome.Outcome{Peers: make([]outcome.Peer, p.Peers), Noticed: time.Duration(value) * time.Second, Refused: value}, nil
}

func idleScenario() scenario.Scenario {
	s := scenario.Defaults()
	s.Name, s.Membership, s.Duration, s.Load.Blocks = "idle", scenario.Live, scenario.Duration(time.Minute), 0
	s.Faults = []scenario.Fault{{Kind: scenario.Crash, Peers: []int{1}, At: scenario.Duration(time.Second)}}
	return s
}

func TestMedianAndWorstRunAreBounded(t *testing.T) {
	withCheck := idleScenario()
	withCheck.Checks.Noticed = scenario.Duration(10 * time.Second)

	for values, wantFailure := range map[[count]int]bool{
		{10, 10, 10, 10, 10}: false,
		{20, 20, 10, 10, 10}: false,
		{10, 10, 11, 11, 11}: true,
		{10, 10, 10, 10, 21}: true,
	} {
		byCheck, byBound := &verdict{TB: t}, &verdict{TB: t}
		Check(byCheck, (&bySeed{values: values}).run, withCheck)
		Check(byBound, (&bySeed{values: values}).run, idleScenario(), Refused.AtMost(10, 20))
		if byCheck.hasFailed != wantFailure || byBound.hasFailed != wantFailure {
			t.Errorf("%v: the check fails: %v, the bound fails: %v; want %v", values, byCheck.hasFailed, byBound.hasFailed, wantFailure)
		}
	}
}

func TestLowerBoundFailsBelowIt(t *testing.T) {
	for values, wantFailure := range map[[count]int]bool{{5, 5, 10, 10, 99}: false, {9, 9, 9, 99, 99}: true, {4, 99, 99, 99, 99}: true} {
		v := &verdict{TB: t}
		Check(v, (&bySeed{values: values}).run, idleScenario(), Refused.AtLeast(10, 5))
		if v.hasFailed != wantFailure {
			t.Errorf("%v: the bound fails: %v, want %v", values, v.hasFailed, wantFailure)
		}
	}
}

func TestCostlyScenarioGetsAllSeedsAfterAMissAndInCampaigns(t *testing.T) {
	for _, c := range []struct {
		campaign    string
		first, runs int
	}{{"", 10, 1}, {"", 11, count}, {"1", 10, count}} {
		t.Setenv("TESTKIT_CAMPAIGN", c.campaign)
		w := &bySeed{values: [count]int{c.first, 1, 1, 1, 1}}
		CheckCostly(t, w.run, idleScenario(), Refused.AtMost(10, 20))
		if w.runs != c.runs {
			t.Errorf("%+v: %d runs", c, w.runs)
		}
	}
}

func TestNoScenarioChoosesItsSeed(t *testing.T) {
	const testnet = "../../../testnet/"
	var paths []string
	for _, dir := range []string{"scenarios", "bench/load", "bench/rules"} {
		paths = append(paths, testkit.Must(dirglob.Match(testnet+dir, "*.toml"))...)
	}
	if len(paths) == 0 {
		t.Fatal("found no scenario")
	}

	setsSeed := regexp.MustCompile(`(?m)^seed *=`)
	for _, path := range paths {
		if setsSeed.Match(testkit.Must(os.ReadFile(path))) {
			t.Errorf("%s sets a seed: remove it, and bound what the seeds 1 to %d give", path, count)
		}
	}
}
