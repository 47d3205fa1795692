package backlog

import (
	"testing"
	"time"
)

func TestAllowanceFollowsTheExecution(t *testing.T) {
	var m Meter
	now := time.Unix(1000, 0)
	for _, step := range []struct {
		name string
		txs  int
		took time.Duration
		want int
	}{
		{"one cheap transaction", 1, time.Microsecond, MinAllowance},
		{"a quick block", 199, 20 * time.Millisecond, 32768},
		{"one slow write", 1, 500 * time.Millisecond, 32768},
		{"a costly block", 199, 1480 * time.Millisecond, 1024},
		{"a block that takes no time", 200, 0, maxAllowance},
		{"a very costly block", 200, time.Hour, MinAllowance},
	} {
		m.Begun(now, step.txs)
		now = now.Add(step.took)
		m.Committed(now, true)
		if got := m.Allowance(); got != step.want {
			t.Errorf("after %s, the allowance is %d, want %d", step.name, got, step.want)
		}
	}
}

func TestMinorityCannotLowerTheAllowance(t *testing.T) {
	for want, claims := range map[int][]string{
		0:            {"256", "256", "", "many"},
		4096:         {"256", "-1", "4096", "8192"},
		MinAllowance: {"0"},
	} {
		if got, isLimited := Allowance(claims); got != want || isLimited != (want > 0) {
			t.Errorf("%q: got %d, %v, want %d", claims, got, isLimited, want)
		}
	}
}

func TestBudgetRefillsWithinTheLimit(t *testing.T) {
	var b Budget
	now := time.Unix(1000, 0)
	want := func(allowance, taken int) {
		t.Helper()
		if got := b.Take(now, allowance, 10000); got != taken {
			t.Errorf("took %d, want %d", got, taken)
		}
	}

	want(256, 256)
	want(256, 0)
	b.Refund(10)
	want(256, 10)
	want(1024, 768)

	want(256, 0) // a lower allowance leaves no debt
	now = now.Add(Limit / 2)
	want(256, 128)
}
