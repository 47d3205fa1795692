package clearance

import (
	"regexp"
	"slices"
	"testing"
)

func TestSafestRemedyComesFirst(t *testing.T) {
	remedies := regexp.MustCompile(`start them|chain recover|--alone`)
	withChain := Unanswered{Reason: "start them", Height: 5}
	for reason, want := range map[error][]string{
		Unanswered{Reason: "start them"}: {"start them"},
		withChain:                        {"start them", "--alone"},
		AdviseRecovery(withChain):        {"start them", "chain recover", "--alone"},
	} {
		if got := remedies.FindAllString(reason.Error(), -1); !slices.Equal(got, want) {
			t.Errorf("%q advises %q, want %q", reason, got, want)
		}
	}
}
