package txs

import (
	"math"
	"testing"
	"time"
)

// The bytes in flight are at most the window. A transaction larger than the window is accepted if nothing is in
// flight.
func TestThrottleBoundsBytesInFlight(t *testing.T) {
	a := NewThrottle(start)
	for _, c := range []struct {
		bytes, inFlight int
		want            bool
	}{
		{initialWindow, 0, true}, {1, initialWindow, false}, {initialWindow / 2, initialWindow / 2, true},
		{8 * initialWindow, 1000, false}, {8 * initialWindow, 0, true},
	} {
		if got := a.Fits(start, c.bytes, c.inFlight); got != c.want {
			t.Errorf("%d bytes with %d in flight: accepted %v, want %v", c.bytes, c.inFlight, got, c.want)
		}
	}
}

// The expected wait is computed from the last commit latency, which is limited in case of an outage.
func TestThrottleEstimatesTheWait(t *testing.T) {
	a := NewThrottle(start)
	a.Committed(start, 1000, 2*time.Second)
	if wait := a.Wait(initialWindow/2, initialWindow/2); wait != 0 {
		t.Errorf("a transaction that fits waits %v, want no wait", wait)
	}
	if wait := a.Wait(initialWindow, initialWindow); wait != 2*time.Second {
		t.Errorf("a window of transactions behind a full window waits %v, want the commit latency of 2 s", wait)
	}
	a.Committed(start, 2000, time.Hour)
	if wait := a.Wait(initialWindow, initialWindow); wait != maxCommitLatency {
		t.Errorf("after an outage of an hour the wait is %v, want %v", wait, maxCommitLatency)
	}
}

// Before any feedback, many nodes together accept no more bytes than a few nodes.
func TestThrottleIsShared(t *testing.T) {
	a := NewThrottle(start)
	a.Share(2)
	if a.window != initialWindow {
		t.Errorf("the initial window of two nodes is %.0f, want %d", a.window, initialWindow)
	}
	a.Share(100)
	if want := float64(initialWindow / 25); a.window != want {
		t.Errorf("the initial window of a hundred nodes is %.0f, want %.0f", a.window, want)
	}
	a.Fits(start, initialWindow, 0)
	if a.Share(2); a.window > initialWindow/25 {
		t.Errorf("Share changed a window in use to %.0f", a.window)
	}
}

// If the queueing delay is too long, the window shrinks to a share of the size that causes the maximum delay. It
// shrinks once for all transactions that were accepted before the decrease.
func TestThrottleShrinksByQueues(t *testing.T) {
	a := NewThrottle(start)
	a.Queued(at(10_000), minQueueing, 0)
	if a.window != initialWindow {
		t.Fatalf("with the tolerated queueing delay the window is %.0f, want no change", a.window)
	}
	a.Queued(at(10_000), 2*minQueueing, 0)
	cut := a.window
	if want := initialWindow / 2 * decreaseFactor; math.Abs(cut-want) > 1 {
		t.Fatalf("with twice the tolerated queueing delay the window is %.0f, want %.0f", cut, want)
	}
	a.Queued(at(10_500), 2*minQueueing, 0)
	if a.window != cut {
		t.Error("the window shrank again because of transactions accepted before the decrease")
	}
	a.Queued(at(13_000), 2*minQueueing, 0)
	if a.window >= cut {
		t.Error("the window did not shrink because of transactions accepted after the decrease")
	}
	for s := range 100 {
		a.Queued(at(20_000+6000*s), 10*maxQueueing, 0)
	}
	if a.window != minWindow {
		t.Errorf("the minimum window is %.0f, want %d", a.window, minWindow)
	}
}

// On slow links transactions take long even without load. Then longer queues are tolerated.
func TestThrottleToleratesLongerQueuesOnSlowLinks(t *testing.T) {
	for base, want := range map[time.Duration]time.Duration{
		0: minQueueing, 200 * time.Millisecond: minQueueing, 600 * time.Millisecond: 750 * time.Millisecond, 5 * time.Second: maxQueueing,
	} {
		a := NewThrottle(start)
		a.Queued(at(10_000), want, base)
		if a.window != initialWindow {
			t.Errorf("latency %v without load: after a queueing delay of %v the window is %.0f, want no change", base, want, a.window)
		}
		a.Queued(at(10_000), want+1, base)
		if a.window == initialWindow {
			t.Errorf("latency %v without load: after a queueing delay of more than %v the window has not changed", base, want)
		}
	}
}

// The window shrinks once a second while peers fall further behind. While they catch up it neither shrinks nor grows.
func TestThrottleShrinksWhilePeersFallBehind(t *testing.T) {
	a := NewThrottle(start)
	a.Behind(at(10_000), maxQueueing)
	if a.window != initialWindow {
		t.Fatalf("with the maximum lag the window is %.0f, want no change", a.window)
	}
	for s := range 4 {
		a.Behind(at(11_000+500*s), maxQueueing+time.Duration(1+s)*500*time.Millisecond)
	}
	low := a.window
	if want := initialWindow * decreaseFactor * decreaseFactor; math.Abs(low-want) > 1 {
		t.Fatalf("after two seconds of increasing lag the window is %.0f, want %.0f", low, want)
	}
	for s := range 10 {
		a.Fits(at(14_000+100*s), int(low), 0)
		a.Behind(at(14_000+100*s), 2*maxQueueing-time.Duration(s)*time.Millisecond)
	}
	if a.window != low {
		t.Errorf("while peers caught up the window changed to %.0f, want %.0f", a.window, low)
	}
}

func TestThrottleDoesNotGrowWithoutCommits(t *testing.T) {
	a := NewThrottle(start)
	for s := range 60 {
		if a.Fits(at(1000*s), 1, initialWindow) {
			t.Fatalf("after %d s without a block the window is %.0f", s, a.window)
		}
	}
}

// An overflow halves the window. Another overflow shortly afterwards does not.
func TestThrottleHalvesWhenQueuesOverflow(t *testing.T) {
	a := NewThrottle(start)
	a.Overflowed(at(2000))
	a.Overflowed(at(2500)) // caused by transactions accepted before the first overflow
	if a.window != initialWindow/2 {
		t.Errorf("after an overflow the window is %.0f, want half of %d", a.window, initialWindow)
	}
}

// The window grows while it is used. Until the first decrease it grows by the committed bytes, and after that slowly.
func TestThrottleGrowsWhileItIsUsed(t *testing.T) {
	a := NewThrottle(start)
	a.Committed(at(1000), 1000, time.Second)
	a.Fits(at(20_000), 1, 0)
	if a.window != initialWindow {
		t.Fatalf("an unused window grew to %.0f", a.window)
	}
	a.Fits(at(20_000), initialWindow, 0)
	a.Committed(at(20_500), 1000+initialWindow, time.Second)
	if a.window < 2*initialWindow {
		t.Errorf("after a block with a full window the window is %.0f, want at least %d", a.window, 2*initialWindow)
	}
	a.Queued(at(30_000), 2*maxQueueing, maxQueueing)
	cut := a.window
	for s := range 120 {
		a.Committed(at(31_000+1000*s), a.committed+uint64(a.window), time.Second)
		a.Fits(at(31_000+1000*s), 1, maxWindow)
		if s == 9 && (a.window < 1.3*cut || a.window > 3*cut) {
			t.Errorf("in ten seconds a window of %.0f grew to %.0f", cut, a.window)
		}
	}
	if a.window != maxWindow {
		t.Errorf("in two minutes the window grew to %.0f, want %d", a.window, maxWindow)
	}
}

// In a large network a node that takes all load gets a full window with its first block, and one among many does not.
func TestWindowFollowsTheShareOfTheLoad(t *testing.T) {
	for blockBytes, want := range map[int]bool{minWindow: true, 500 * minWindow: false} {
		a := NewThrottle(start)
		a.Share(1000)
		a.Fits(start, minWindow, 0)
		a.ShareOf(at(300), minWindow, blockBytes)
		a.Committed(at(300), minWindow, 300*time.Millisecond)
		if got := a.Fits(at(300), minWindow, 10*minWindow); got != want {
			t.Errorf("after a block of %d bytes, eleven initial windows fit: %v, want %v", blockBytes, got, want)
		}
	}
}

// Among 1,000 nodes, the initial window is smaller than a typical request. If the network is idle, a second request must still be
// admitted before the first is committed.
func TestInitialWindowHoldsAFewRequests(t *testing.T) {
	for _, c := range []struct {
		bytes, inFlight    int
		hasShrunk, doesFit bool
	}{{20_000, 40_000, false, true}, {20_000, 20_000, true, false}, {10_000, 30_000, false, false}, {40_000, 40_000, false, false}} {
		a := NewThrottle(start)
		if a.Share(1000); c.hasShrunk {
			a.Overflowed(start)
		}
		if got := a.Fits(start, c.bytes, c.inFlight); got != c.doesFit {
			t.Errorf("%+v: fits is %v", c, got)
		}
	}
}

// One transaction has waited for the end of a partition. Later clients must not suffer for it, unless the network is still congested.
func TestIdleWindowRestarts(t *testing.T) {
	for _, isCongested := range []bool{false, true} {
		a := NewThrottle(start)
		a.Committed(at(60_000), 100, time.Minute)
		if a.Queued(at(60_000), time.Minute, 0); isCongested {
			a.Queued(at(65_000), 2*time.Second, 0)
		}
		if fits := a.Fits(at(72_000), 20_000, 400_000); fits == isCongested || !isCongested && a.Rate() < initialWindow {
			t.Errorf("congested %v: a request fits: %v, and the rate is %.0f", isCongested, fits, a.Rate())
		}
	}
}

func TestSteadyLoadDoesNotKeepTheWindowSmall(t *testing.T) {
	const inFlight = 100_000
	a := NewThrottle(start)
	a.Congested(at(1000), inFlight)
	for ms := 1000; ms <= 13_000; ms += 100 {
		a.Fits(at(ms), 1000, inFlight)
	}

	if !a.Fits(at(13_000), initialWindow/2, inFlight) {
		t.Errorf("long after a congestion, the rate is %.0f", a.Rate())
	}
}
