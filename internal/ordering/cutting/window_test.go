package cutting

import (
	"math"
	"testing"
	"time"
)

func TestWindowFollowsTheTimeOfBlocks(t *testing.T) {
	const least, timeout = 2 * MaxWatchedBytes, 900 * time.Millisecond
	var w Window
	now, height := time.Unix(1, 0), uint64(0)
	for _, step := range []struct {
		what        string
		changeRound bool
		size        int
		took        time.Duration
		want        int
	}{
		{"a quick block sets no limit", false, 1000, 500 * time.Millisecond, math.MaxInt},
		{"a slow block sets one", false, 1_000_000, 1200 * time.Millisecond, 500_000},
		{"a small block does not lower it", false, 1000, 300 * time.Millisecond, 500_000},
		{"a quick block raises it", false, 500_000, 400 * time.Millisecond, 750_000},
		{"it is never below the least", false, 1000, time.Minute, least},
		{"it grows from the least", false, least, 100 * time.Millisecond, 6 * least},
		{"a new round forgets it", true, 1000, 300 * time.Millisecond, least},
	} {
		if height++; step.changeRound {
			w.RoundChanged()
		}
		w.Cut(now, height, step.size)
		w.Appended(now.Add(time.Hour), height-1, timeout)
		now = now.Add(step.took)
		w.Appended(now, height, timeout)
		if got := w.Limit(2); got != step.want {
			t.Errorf("%s: the limit is %d, want %d", step.what, got, step.want)
		}
	}
}

func TestWindowTimesABlockThatTheNextOneOverlaps(t *testing.T) {
	var w Window
	now := time.Unix(1, 0)
	w.Cut(now, 1, 1_000_000)
	w.Cut(now.Add(time.Second), 2, 400_000)
	for i, want := range []int{500_000, 200_000} {
		w.Appended(now.Add(time.Duration(1200+1000*i)*time.Millisecond), uint64(i+1), 900*time.Millisecond)
		if got := w.Limit(1); got != want {
			t.Errorf("after block %d the limit is %d, want %d", i+1, got, want)
		}
	}
}
