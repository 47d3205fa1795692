package change

import (
	"testing"

	"grapevine/chain"
)

func TestFirstChangeForApplicationsNamesOldMembers(t *testing.T) {
	before := fourOrderers(keys(9), 1)
	after := *before
	after.SkipByPrefix = true
	for _, step := range []chain.Step{{Action: chain.SetSkipping, Value: chain.SkipByPrefix}, {Action: chain.SetIdleInterval, Value: 1000}} {
		for _, rules := range []*chain.Rules{before, &after} {
			err := New(rules, []chain.Step{step}).CheckApplications(t.Context(), mixedNode{old: 7}, Current{Rules: rules}, versionBFT, false)
			if (err != nil) != (rules == before) {
				t.Errorf("%v with SkipByPrefix %v: the error is %v", step, rules.SkipByPrefix, err)
			}
		}
	}
}
