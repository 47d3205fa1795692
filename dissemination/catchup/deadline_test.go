package catchup

import (
	"math"
	"testing"
)

// A deadline that Tick leaves in the past makes the driver's loop spin.
func TestNoDeadlineStaysDueDuringASnapshotSearch(t *testing.T) {
	e := New(1, 50, nil)
	up(e, at(0), "a", 55, 53) // a small gap, which is left to pull at first
	e.NewBase(at(0), 10, math.MaxUint64)
	for ms := 0; ms < 20_000; ms += 500 {
		e.Tick(at(ms))
		if due := e.Deadline(); !due.IsZero() && !due.After(at(ms)) {
			t.Fatalf("after the tick at %d ms, the deadline is at %v", ms, due.Sub(start))
		}
	}
}

// While the penalty lasts, no backfill begins, and on an idle chain nothing else causes a tick.
func TestPenaltyEndsWhileNothingIsFetched(t *testing.T) {
	e := New(1, 1000, nil)
	up(e, at(0), "a", 1000, 1)
	e.OldBlockRefused(at(0), "a")
	if due := e.Deadline(); !due.IsZero() {
		e.Tick(due)
	}
	if first := e.FirstBackfill(); first != 1 || !e.Deadline().IsZero() {
		t.Errorf("neighbours can send blocks from %d on, want 1; the deadline is %v, want none", first, e.Deadline())
	}
}
