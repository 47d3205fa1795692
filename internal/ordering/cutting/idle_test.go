package cutting

import (
	"testing"
	"time"
)

func TestIdleMarkersAreTimedByArrival(t *testing.T) {
	start := time.Unix(1000, 0)
	var idle Idle
	for _, step := range []struct {
		at, tipTime time.Duration
		height      uint64
		leads       bool
		submit      bool
		next        time.Duration
	}{
		{0, -4 * time.Second, 7, true, false, time.Second}, // after a restart the tip's time counts
		{time.Second, -4 * time.Second, 7, true, true, time.Second + idleRetry},
		{time.Second + 1, -4 * time.Second, 7, true, false, time.Second + idleRetry},
		{2 * time.Second, time.Hour, 8, false, false, 7*time.Second + idleGrace}, // a producer's clock delays nothing
		{3 * time.Second, -time.Hour, 9, true, false, 8 * time.Second},
	} {
		submit, next := idle.Decide(start.Add(step.at), IdleChain{Height: step.height, TipTime: start.Add(step.tipTime), Interval: 5 * time.Second, Leads: step.leads})
		if submit != step.submit || next.Sub(start) != step.next {
			t.Errorf("%+v: got %v, %v", step, submit, next.Sub(start))
		}
	}
}
