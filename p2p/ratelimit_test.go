package p2p

import (
	"testing"
	"time"
)

func TestRecordBudgetAcceptsAWholeMessageAndThenWaitsForItsDebt(t *testing.T) {
	for selected, burst := range map[bool]int{false: unselectedBurst, true: recordBurst} {
		now := time.Unix(1e9, 0)
		budget := newRecordBudget(now, selected)
		if !budget.take(now, burst-1) || !budget.take(now, 1+recordPerSec) {
			t.Errorf("with a burst of %d, a message is ignored while a token is left", burst)
		}
		if budget.take(now.Add(time.Second), 1) {
			t.Errorf("with a burst of %d, a message is accepted without a token", burst)
		}
		if !budget.take(now.Add(time.Second+time.Millisecond), 1) {
			t.Errorf("with a burst of %d, a message is ignored after the debt is paid", burst)
		}
	}
}
