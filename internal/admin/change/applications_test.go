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

func TestFirstChangeOfABlockRuleNamesOldMembers(t *testing.T) {
	rules := fourOrderers(keys(9), 1)
	rules.SkipByPrefix = true
	for step, isRefused := range map[chain.Step]bool{
		{Action: chain.SetSkipping, Value: chain.SkipByPrefix}: false,
		{Action: chain.SetMaxBlockGas, Value: 1000}:            true,
		{Action: chain.SetMinBlockInterval, Value: 1000}:       true,
		{Action: chain.SetSkipping, Value: chain.SkipNothing}:  true,
	} {
		c := New(rules, []chain.Step{step})
		err := c.CheckBlockRules(t.Context(), mixedNode{old: 7}, Current{Rules: rules}, versionBFT, false)
		if (err != nil) != isRefused {
			t.Errorf("%v: the error is %v", step, err)
		}
	}
}
