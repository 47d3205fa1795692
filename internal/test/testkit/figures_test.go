package testkit

import (
	"strings"
	"testing"
)

func TestOnlyTheCampaignEnforcesBounds(t *testing.T) {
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
		{MedianAtMost[int], 2, true, "median 2, worst 9 of 3"},
		{MedianAtMost[int], 1, false, "BROKEN"},
	} {
		runs := func(t testing.TB) {
			for _, value := range []int{2, 9, 1} {
				c.record(t, "blocks", value, c.bound)
			}
		}
		runs(t)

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
