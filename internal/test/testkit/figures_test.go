package testkit

import (
	"strings"
	"testing"
)

func TestOneRunFailsOnlyAtACliff(t *testing.T) {
	for i, c := range []struct {
		record func(t testing.TB, what string, value, bound int)
		value  int
		fails  bool
	}{
		{AtMost[int], 60 * cliff, false},
		{AtMost[int], 60*cliff + 1, true},
		{MedianAtMost[int], 60 * cliff, false},
		{MedianAtMost[int], 60*cliff + 1, true},
		{AtLeast[int], 60 / cliff, false},
		{AtLeast[int], 60/cliff - 1, true},
		{AtMostInRealTime[int], 60_000, false},
	} {
		o := observe(t, func(t testing.TB) { c.record(t, "blocks", c.value, 60) })
		if o.hasFailed != c.fails {
			t.Errorf("case %d: %d with a bound of 60: failed is %v: %s", i, c.value, o.hasFailed, o.output)
		}
	}
}

func TestCampaignEnforcesExactBounds(t *testing.T) {
	for _, c := range []struct {
		record func(t testing.TB, what string, value, bound int)
		bound  int
		holds  bool
		says   string
	}{
		{AtMost[int], 9, true, "median 2, worst 9 of 3"},
		{AtMost[int], 8, false, "BROKEN"},
		{AtLeast[int], 1, true, "median 2, worst 1 of 3"},
		{AtLeast[int], 2, false, "BROKEN"},
		{MedianAtMost[int], 3, true, "median 2, worst 9 of 3"},
		{MedianAtMost[int], 1, false, "BROKEN"},
	} {
		runs := func(t testing.TB) {
			for _, value := range []int{2, 9, 1} {
				c.record(t, "blocks", value, c.bound)
			}
		}

		campaign = &figures{byName: map[string]*figure{}}
		o := observe(t, runs)
		var report strings.Builder
		holds := campaign.report(&report)
		campaign = nil

		if holds != c.holds || holds && o.hasFailed || !strings.Contains(report.String(), c.says) {
			t.Errorf("the runs say %q, and the report %q, want %q", o.output, &report, c.says)
		}
	}
}
