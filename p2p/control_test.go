package p2p

import (
	"testing"
	"time"
)

func TestControlMeter(t *testing.T) {
	now := time.Unix(1e9, 0)
	m := newMeter(now)
	for i := range controlBurst {
		if got := m.take(now); got != withinLimit {
			t.Fatalf("message %d at once is %v", i, got)
		}
	}
	for i := range controlTolerance {
		if got := m.take(now); got != aboveLimit {
			t.Fatalf("message %d above the limit is %v", i, got)
		}
	}
	if got := m.take(now); got != farAboveLimit {
		t.Errorf("one more is %v", got)
	}
	now = now.Add(time.Second)
	for i := range controlPerSec {
		if got := m.take(now); got != withinLimit {
			t.Errorf("message %d of the next second is %v", i, got)
		}
	}
	now = now.Add(20 * time.Second) // after a cut, all messages that were sent in it arrive at once
	for i := range 20 * controlPerSec {
		if got := m.take(now); got != withinLimit {
			t.Fatalf("message %d after a cut is %v", i, got)
		}
	}
}
