package bft

import (
	"math"
	"testing"
	"time"
)

func TestWindowFollowsTheTimeOfBlocks(t *testing.T) {
	const least, timeout = 2 * MaxWatchedBytes, 900 * time.Millisecond
	var w window
	for _, step := range []struct {
		what        string
		changeRound bool
		size        int
		took        time.Duration
		want        int
	}{
		{"a quick block sets no limit", false, 1000, 500 * time.Millisecond, math.MaxInt},
		{"nor does a slow one that is tiny", false, 1000, time.Second, math.MaxInt},
		{"nor a large one that is quick", false, 500_000, 400 * time.Millisecond, math.MaxInt},
		{"a slow block sets one", false, 1_000_000, 1200 * time.Millisecond, 500_000},
		{"a small block does not lower it", false, 1000, 300 * time.Millisecond, 500_000},
		{"a quick block raises it", false, 500_000, 400 * time.Millisecond, 750_000},
		{"it is never below the least", false, 500_000, time.Minute, least},
		{"it grows from the least", false, least, 100 * time.Millisecond, 6 * least},
		{"a new round forgets it", true, 1000, 300 * time.Millisecond, least},
	} {
		if step.changeRound {
			w.roundChanged()
		}
		w.committed(step.size, least, step.took, timeout)
		if got := w.limit(least); got != step.want {
			t.Errorf("%s: the limit is %d, want %d", step.what, got, step.want)
		}
	}
}

// In the first two cases a block of the least size takes about 0.8 s. Only on slow links would a larger one be late.
func TestWindowTellsSlowDisksFromSlowLinks(t *testing.T) {
	const least = 4 * MaxWatchedBytes
	for name, c := range map[string]struct {
		fixed, perByte time.Duration
		from, to       int
	}{
		"slow disks": {800 * time.Millisecond, 200 * time.Nanosecond, 1_200_000, 1_400_000},
		"slow links": {0, 3300 * time.Nanosecond, least, least * 5 / 4},
		"neither":    {200 * time.Millisecond, 200 * time.Nanosecond, 2_200_000, 2_400_000},
	} {
		var w window
		for range 50 {
			size := min(w.limit(least), 4<<20)
			w.committed(size, least, c.fixed+time.Duration(size)*c.perByte, time.Second)
		}
		if got := w.limit(least); got < c.from || got > c.to {
			t.Errorf("%s: the limit is %d, want %d to %d", name, got, c.from, c.to)
		}
	}
}

func TestBlocksOutgrowTheFullSizeOnlyAsFarAsTheLastWasQuick(t *testing.T) {
	const full, timeout = 1_000_000, 900 * time.Millisecond
	var c Core
	for _, step := range []struct {
		size int
		took time.Duration
		want int
	}{
		{full, 200 * time.Millisecond, 3 * full},
		{full, 500 * time.Millisecond, 1_200_000},
		{1000, 200 * time.Millisecond, full},
		{2 * full, time.Second, 1_200_000},
		{1_200_000, 200 * time.Millisecond, 2_400_000},
	} {
		c.window.committed(step.size, MaxWatchedBytes, step.took, timeout)
		if got := c.BlockLimit(full); got != step.want {
			t.Errorf("after %d bytes in %v the limit is %d, want %d", step.size, step.took, got, step.want)
		}
	}
}
