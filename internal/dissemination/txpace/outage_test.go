package txpace

import (
	"testing"
	"time"
)

// abovePacedWindow is more than any initial window holds.
const abovePacedWindow = 2 * PacedWindow

var start = time.Unix(1000, 0)

func at(seconds int) time.Time { return start.Add(time.Duration(seconds) * time.Second) }

func TestOutageBeginsWhenTransactionsWaitAndNoBlockComes(t *testing.T) {
	for name, c := range map[string]struct {
		interval                      time.Duration
		submitted, drainedUntil, want int // seconds after the last block
	}{
		"a busy chain":      {want: 11},
		"an idle chain":     {submitted: 60, want: 62},
		"rare blocks":       {interval: 20 * time.Second, want: 31},
		"slow links":        {drainedUntil: 30, want: 60},
		"idle, and so slow": {submitted: 60, drainedUntil: 90, want: 120},
	} {
		throttle := NewThrottle(start)
		throttle.SetBlockInterval(c.interval)
		throttle.IsOutage(start, 0)

		second := c.submitted
		for ; second < 1000; second++ {
			throttle.SetOutlet(Outlet{DrainedAt: at(min(second, c.drainedUntil))})
			if throttle.Fits(at(second), 1, abovePacedWindow) {
				break
			}
		}
		if second != c.want {
			t.Errorf("%s: the window is lifted after %d s, want %d", name, second, c.want)
		}
	}
}

func TestOverloadIsNoOutage(t *testing.T) {
	throttle := NewThrottle(start)
	for second := range 600 {
		if second%9 == 0 { // without any transaction of this peer
			throttle.OnBlock(at(second), Block{Time: at(second), CreatedAt: at(second)})
		}
		if throttle.Fits(at(second), 1, abovePacedWindow) {
			t.Fatalf("the window is lifted after %d s", second)
		}
	}
}

func TestOutageLastsUntilTheNextBlock(t *testing.T) {
	throttle := NewThrottle(start)
	throttle.IsOutage(start, 1)
	throttle.IsOutage(at(20), 1)

	throttle.SetOutlet(Outlet{IsPaced: true, HeldSince: at(20), DrainedAt: at(25)})
	if !throttle.Fits(at(25), 1, abovePacedWindow) {
		t.Error("full links end the outage")
	}

	throttle.OnBlock(at(26), Block{Time: at(26), CreatedAt: at(26)})
	if throttle.Fits(at(26), 1, abovePacedWindow) {
		t.Error("the outage outlasts a block")
	}
}

func TestSubmissionWaitsForAnOutageThatIsAboutToBegin(t *testing.T) {
	throttle := NewThrottle(start)
	throttle.IsOutage(start, 1)

	var patience Patience
	for second, wantsLonger := range map[int]bool{5: false, 8: true} {
		patience.SetWaiting(at(second), throttle, 1)
		if wait := patience.MaxWait(at(second)); wait > MaxAdmissionWait != wantsLonger {
			t.Errorf("%d s after the last block a submission may wait for %v", second, wait)
		}
	}
}

// cutLinks returns a throttle whose links have been down from second 1 to second 8, which is too short for an outage.
func cutLinks(inFlight int) *Throttle {
	throttle := NewThrottle(start)
	throttle.SetBlockInterval(5 * time.Second)
	throttle.SetOutlet(Outlet{IsPaced: true, HeldSince: at(1)})
	throttle.Fits(at(8), 1, inFlight)
	return throttle
}

// fillLinks has transactions wait for links that are up, for one second until the given one. It reports whether more fit.
func fillLinks(throttle *Throttle, second, inFlight int) bool {
	throttle.SetOutlet(Outlet{IsPaced: true, HeldSince: at(second - 1), DrainedAt: at(second)})
	return throttle.Fits(at(second), 1, inFlight)
}

func TestBacklogOfLinksThatWereDownDoesNotShrinkTheWindow(t *testing.T) {
	const backlog = 500_000
	throttle := cutLinks(backlog)

	if fillLinks(throttle, 10, backlog) {
		t.Error("the peer admits transactions behind held ones")
	}
	if !throttle.InSlowStart() {
		t.Fatal("the window has shrunk while the backlog left")
	}

	throttle.OnBlock(at(11), Block{Time: at(11), CreatedAt: at(11), Pooled: 1, Waited: 9 * time.Second})
	fillLinks(throttle, 12, backlog)
	if !throttle.InSlowStart() {
		t.Error("the window has shrunk after a block with the beginning of the backlog")
	}
}

func TestFullLinksShrinkTheWindowAgainAfterTheBacklog(t *testing.T) {
	const backlog = 500_000
	for name, endBacklog := range map[string]func(*Throttle){
		"later transactions are committed": func(throttle *Throttle) {
			throttle.OnBlock(at(10), Block{Time: at(10), CreatedAt: at(10), Pooled: 1, Waited: time.Second})
		},
		"nothing is in flight": func(throttle *Throttle) { throttle.IsOutage(at(10), 0) },
	} {
		throttle := cutLinks(backlog)
		endBacklog(throttle)

		fillLinks(throttle, 12, backlog)
		if throttle.InSlowStart() {
			t.Errorf("%s, but full links do not shrink the window", name)
		}
	}
}
