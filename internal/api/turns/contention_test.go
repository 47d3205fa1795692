package turns

import (
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/internal/test/testkit"
)

// A container with a CPU request and no limit gets the GOMAXPROCS of its whole machine. On a busy machine its threads then wait in
// the kernel, and its goroutines count as running. Other load on the machine only makes them wait longer.
func TestProcessIsBusyIfItsThreadsWaitForTheProcessors(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("only Linux reports how long threads wait")
	}
	working := 8 * runtime.NumCPU()
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(2 * working))

	var workers, starting sync.WaitGroup
	var isOver atomic.Bool
	defer workers.Wait()
	defer isOver.Store(true)
	starting.Add(working)
	for range working {
		workers.Go(func() {
			starting.Done()
			for !isOver.Load() {
			}
		})
	}
	starting.Wait()

	// Go's own queues have a goroutine now and then, so a single check proves nothing.
	const checks = 20
	inARow := 0
	testkit.Wait(t, "the process is busy in all checks", func() bool {
		inARow++
		if !IsProcessorBusy() {
			inARow = 0
		}
		return inARow == checks
	})

	synctest.Test(t, func(t *testing.T) {
		if IsProcessorBusy() {
			t.Error("the machine is contended in virtual time")
		}
	})
}

func TestContentionHoldsBackOnlyAProcessWithWork(t *testing.T) {
	for name, c := range map[string]struct {
		running int
		times   threadTimes
		want    bool
	}{
		"an idle process on a full machine":  {2, threadTimes{running: 1, waiting: 99}, false},
		"some work on a full machine":        {3, threadTimes{running: 1, waiting: 1}, true},
		"much work on a machine of its own":  {16, threadTimes{running: 99, waiting: 1}, false},
		"much work on a shared machine":      {16, threadTimes{running: 90, waiting: 10}, true},
		"a system that reports no such time": {16, threadTimes{}, false},
	} {
		machine := contention{read: func() threadTimes { return c.times }}
		if got := machine.holdsBack(time.Unix(1, 0), c.running); got != c.want {
			t.Errorf("%s: holdsBack is %v, want %v", name, got, c.want)
		}
	}
}

func TestContentionFollowsTheLatestReadings(t *testing.T) {
	var times threadTimes
	machine := contention{read: func() threadTimes { return times }}
	now := time.Unix(1, 0)

	for _, step := range []struct {
		what  string
		after time.Duration
		times threadTimes
		want  float64
	}{
		{"a long quiet time", 0, threadTimes{running: 1000}, 0},
		{"a moment later", groupWait - 1, threadTimes{running: 1001, waiting: 3}, 0},
		{"contention", 1, threadTimes{running: 1001, waiting: 3}, 0.75},
		{"the end of a thread", groupWait, threadTimes{running: 900, waiting: 2}, 0.75},
		{"quiet again", groupWait, threadTimes{running: 910, waiting: 2}, 0},
	} {
		now, times = now.Add(step.after), step.times
		if got := machine.share(now); got != step.want {
			t.Errorf("after %s the share is %v, want %v", step.what, got, step.want)
		}
	}
}
