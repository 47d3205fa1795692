package turns

import (
	"context"
	"errors"
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func always() bool { return true }

func newQueue(pending int, isBusy func() bool) *Queue {
	oldest := time.Now().Add(-backlogAge)
	return New(Config{Pending: func() (int, time.Time) { return pending, oldest }, IsBusy: isBusy, OnOverload: func() {}})
}

// waitOf returns how long a submission on a new connection waits. The submission keeps running.
func waitOf(t *testing.T, q *Queue, bytes int) time.Duration {
	t.Helper()
	start := time.Now()
	if _, err := q.NewLane().Await(t.Context(), bytes); err != nil {
		t.Fatal(err)
	}
	return time.Since(start)
}

// fill lets submissions wait in a new lane until the test ends. Each is a whole group.
func fill(t *testing.T, q *Queue, count int) *Lane {
	lane := q.NewLane()
	var waiting sync.WaitGroup
	t.Cleanup(waiting.Wait)
	for range count {
		waiting.Go(func() { lane.Await(t.Context(), groupBytes) })
	}
	synctest.Wait()
	return lane
}

func TestSubmissionWaitsOnlyForABusyProcessWithMuchWork(t *testing.T) {
	for name, c := range map[string]struct {
		pending, bytes int
		busy, want     time.Duration
	}{
		"idle":                       {backlogTxs, 100, 0, 0},
		"busy with other work":       {backlogTxs - 1, 4 << 20, time.Hour, 0},
		"busy for a while":           {backlogTxs, 100, 8 * time.Millisecond, 16 * time.Millisecond},
		"busy for ever":              {backlogTxs, 100, time.Hour, groupWait},
		"busy for ever, a batch":     {backlogTxs, 3 * groupBytes, time.Hour, 3 * groupWait},
		"busy for ever, the largest": {backlogTxs, 4 << 20, time.Hour, maxWait},
	} {
		synctest.Test(t, func(t *testing.T) {
			start := time.Now()
			q := newQueue(c.pending, func() bool { return time.Since(start) < c.busy })
			if got := waitOf(t, q, c.bytes); got != c.want {
				t.Errorf("%s: the wait is %v, want %v", name, got, c.want)
			}
		})
	}
}

func TestSubmissionIsWorkUntilItIsDone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := newQueue(0, always)
		for range manyRunning - 2 {
			waitOf(t, q, groupBytes)
		}
		first, _ := q.NewLane().Await(t.Context(), groupBytes)
		second, _ := q.NewLane().Await(t.Context(), groupBytes)
		if waitOf(t, q, groupBytes) == 0 {
			t.Error("a submission does not wait for the running ones")
		}

		first()
		second()
		if waitOf(t, q, groupBytes) > 0 {
			t.Error("a submission waits for those that are done")
		}
	})
}

func TestManySmallSubmissionsMayWaitForASlowDisk(t *testing.T) {
	for bytes, want := range map[int]int{370: 256, 1 << 10: 128, 1 << 20: 32} {
		var w work
		now := time.Unix(1, 0)

		running := 0
		for !w.isMuch(now, 0, now) {
			w.begin(now, bytes)
			running++
		}
		if running != want {
			t.Errorf("%d running submissions of %d bytes are much work, want %d", running, bytes, want)
		}
	}
}

func TestYoungPoolIsMuchWorkOnlyIfManySubmissionsHaveFilledIt(t *testing.T) {
	var w work
	oldest := time.Unix(1, 0)
	now := oldest.Add(uncommittedAge)
	for i := range manyUncommitted {
		if w.isMuch(now, 100*backlogTxs, oldest) {
			t.Fatalf("%d submissions are much work", i)
		}
		end := w.begin(now, 1)
		end()
	}

	if !w.isMuch(now, 1, oldest) {
		t.Error("many uncommitted submissions are little work")
	}
	if w.isMuch(now, 1, oldest.Add(time.Millisecond)) {
		t.Error("submissions are much work although the chain commits them promptly")
	}
	if w.isMuch(now.Add(uncommittedAge), 1, now) || w.isMuch(now, 0, time.Time{}) {
		t.Error("committed submissions are much work")
	}
}

func TestFewTransactionsAreABacklogOnlyIfThisNodeWasOfferedMuch(t *testing.T) {
	var w work
	oldest := time.Unix(1, 0)
	now := oldest.Add(backlogAge)
	w.begin(oldest, backlogBytes)() // it is committed
	w.begin(now, backlogBytes-1)()
	if w.isMuch(now, backlogTxs-1, oldest) {
		t.Error("the pool is a backlog below both bounds")
	}

	w.begin(now, 1)()
	if !w.isMuch(now, 1, oldest) {
		t.Error("large submissions behind an old transaction are little work")
	}
	if w.isMuch(now, 1, oldest.Add(time.Millisecond)) {
		t.Error("a young pool is a backlog")
	}
}

func TestSmallSubmissionsShareAWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := newQueue(backlogTxs, always)
		for i, want := range []time.Duration{groupWait, 0, groupWait, 0} {
			if got := waitOf(t, q, groupBytes/2); got != want {
				t.Errorf("submission %d waits for %v, want %v", i, got, want)
			}
		}
	})
}

func TestConnectionsTakeTurns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := newQueue(backlogTxs, always)
		fill(t, q, 20)
		if got := waitOf(t, q, groupBytes); got != 2*groupWait {
			t.Errorf("the wait is %v, want one turn of each connection", got)
		}
	})
}

func TestCancelledSubmissionLeavesTheQueue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := newQueue(backlogTxs, always)
		lane := fill(t, q, longQueue-1)
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		if _, err := lane.Await(ctx, 1); !errors.Is(err, context.Canceled) || q.IsLong() {
			t.Errorf("the error is %v, and %d submissions wait", err, q.waiting.Load())
		}
	})
}

func TestOnlyConnectionsInALongQueueAreLeftUnread(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q, start := newQueue(backlogTxs, always), time.Now()
		lane := fill(t, q, longQueue-1)
		lane.AwaitRead()
		fill(t, q, longQueue)
		q.NewLane().AwaitRead()
		if time.Since(start) > 0 {
			t.Fatal("a read waits in a short queue, or without a submission")
		}

		lane.AwaitRead()
		if got := time.Since(start); got != groupWait {
			t.Errorf("the read waits for %v, want one turn", got)
		}
	})
}

func TestRunnableGoroutinesKeepTheProcessorBusyOnlyInRealTime(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	var stop atomic.Bool
	var spinning sync.WaitGroup
	defer spinning.Wait()
	defer stop.Store(true)
	spinning.Go(func() {
		for !stop.Load() {
		}
	})

	for !IsProcessorBusy() { // a coarse clock may hide a short yield
	}
	synctest.Test(t, func(t *testing.T) {
		if IsProcessorBusy() {
			t.Error("the processor is busy in virtual time")
		}
	})
}
