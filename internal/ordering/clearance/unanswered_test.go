package clearance

import (
	"regexp"
	"slices"
	"testing"
)

func TestSafestRemedyComesFirst(t *testing.T) {
	remedies := regexp.MustCompile(`start them|retire them|chain recover|--alone`)
	withChain := Unanswered{Reason: "start them", Height: 5}
	stored := Unanswered{Reason: "start them", Height: 5, CanRetire: true}
	for reason, want := range map[error][]string{
		Unanswered{Reason: "start them"}: {"start them"},
		withChain:                        {"start them", "--alone"},
		stored:                           {"start them", "retire them", "--alone"},
		AfterRestore(stored, true):       {"start them", "chain recover", "--alone"},
	} {
		if got := remedies.FindAllString(reason.Error(), -1); !slices.Equal(got, want) {
			t.Errorf("%q advises %q, want %q", reason, got, want)
		}
	}
}
