package txpace

import (
	"testing"
	"time"
)

func TestQueueIsNoOverloadInSlowStart(t *testing.T) {
	const request = 100 << 10
	now := time.Unix(1, 0)
	throttle := NewThrottle(now)
	throttle.Share(150)

	var p Patience
	p.SetWaiting(now, throttle, 1)
	now = now.Add(2 * OverloadAfter)
	p.SetWaiting(now, throttle, 10)
	if p.Refuses(now, throttle, request, 10*request) {
		t.Error("a gateway of a large network refuses its clients before its window could grow")
	}

	throttle.Congested(now, 1<<20)
	now = now.Add(2 * OverloadAfter)
	p.SetWaiting(now, throttle, 10)
	if !p.Refuses(now, throttle, request, 10*request) || p.MaxWait(now) != OverloadWait {
		t.Error("a lasting queue behind a window that has shrunk counts as no overload")
	}
}
