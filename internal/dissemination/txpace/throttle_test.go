package txpace

import (
	"testing"
	"time"
)

func TestOnlyAStandingQueueShrinksTheWindow(t *testing.T) {
	const interval = 200 * time.Millisecond
	for lateBlocks, wantsRoom := range map[int]bool{3: true, 10: false} {
		now := time.Unix(1000, 0)
		throttle := NewThrottle(now)
		for i := range 20 + lateBlocks {
			now = now.Add(interval)
			b := Block{Time: now, CreatedAt: now, Pooled: 1, Waited: interval}
			if i >= 20 {
				b.Waited = 2 * time.Second
			}
			throttle.OnBlock(now, b)
		}

		if got := throttle.Fits(now, 1, 1_000_000); got != wantsRoom {
			t.Errorf("after %d late blocks the initial window is free: %v", lateBlocks, got)
		}
	}
}

func TestFullLinksCloseTheDoor(t *testing.T) {
	now := time.Unix(1000, 0)
	throttle := NewThrottle(now)
	throttle.Share(100)
	throttle.SetOutlet(Outlet{IsPaced: true, HeldSince: now})
	if !throttle.Fits(now.Add(MaxHeld), 1, PacedWindow-1) {
		t.Error("a burst does not fit")
	}
	if throttle.Fits(now.Add(2*MaxHeld), 1, 1) {
		t.Error("a transaction fits although others have long been waiting for the links")
	}
}

// Behind a backlog, several blocks may pass without a transaction of this peer. That is no outage.
func TestBlocksOfOthersKeepTheWindowFromDoubling(t *testing.T) {
	now := time.Unix(1000, 0)
	throttle := NewThrottle(now)
	for range 10 {
		now = now.Add(time.Second)
		throttle.OnBlock(now, Block{Time: now, CreatedAt: now})
		if throttle.Fits(now, 1, 4<<20) {
			t.Fatal("the window has grown fourfold")
		}
	}
}

func TestWindowShrinksForFullLinksAndNotForAnOutage(t *testing.T) {
	for _, drains := range []bool{true, false} {
		now := time.Unix(1, 0)
		throttle := NewThrottle(now)
		outlet := Outlet{IsPaced: true, HeldSince: now}

		for range 3 {
			now = now.Add(time.Second)
			if drains {
				outlet.DrainedAt = now
			}
			throttle.SetOutlet(outlet)
			areDown := !drains && now.Sub(outlet.HeldSince) > StandingAfter
			if fits := throttle.Fits(now, 1000, 100_000); fits != areDown {
				t.Errorf("the links are down: %v; the peer admits transactions behind held ones: %v", areDown, fits)
			}
		}
		if hasShrunk := !throttle.InSlowStart(); hasShrunk != drains {
			t.Errorf("the queues drain: %v; the window has shrunk: %v", drains, hasShrunk)
		}
	}
}

// The window cannot grow during an outage, so it must still hold some seconds of a light load.
func TestOneDelayLeavesRoomForALightLoad(t *testing.T) {
	now := time.Unix(1000, 0)
	throttle := NewThrottle(now)
	throttle.Fits(now, 600, 600)

	throttle.Behind(now, 2*time.Second)
	if throttle.InSlowStart() || !throttle.Fits(now, 600, 50_000) {
		t.Errorf("after one delay, slow start is %v, and the peer accepts %.0f bytes a second", throttle.InSlowStart(), throttle.Rate())
	}
}

func TestOutageWithoutABacklogExcusesNoFullLinks(t *testing.T) {
	now := time.Unix(1000, 0)
	throttle := NewThrottle(now)
	throttle.IsOutage(now, 1)
	now = now.Add(time.Minute)
	throttle.OnBlock(now, Block{Time: now, CreatedAt: now})
	throttle.Fits(now, 100_000, 0)

	later := now.Add(time.Second)
	throttle.SetOutlet(Outlet{IsPaced: true, HeldSince: now, DrainedAt: later})
	if throttle.Fits(later, 1000, 100_000) {
		t.Error("the peer admits transactions behind held ones")
	}
}

func TestQueueThatDrainsIsNotStanding(t *testing.T) {
	for last, want := range map[time.Duration]time.Duration{2900 * time.Millisecond: 2900 * time.Millisecond, 2 * time.Second: 0} {
		now := time.Unix(1000, 0)
		throttle := NewThrottle(now)
		throttle.standing(now, 3*time.Second)

		if got := throttle.standing(now.Add(StandingAfter), last); got != want {
			t.Errorf("the delay falls from 3s to %v, of which %v are standing, want %v", last, got, want)
		}
	}
}
