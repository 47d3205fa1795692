package turns

import (
	"sync"
	"time"

	"github.com/prometheus/procfs"
)

// machine is shared by all nodes of this process, as its threads are.
var machine = contention{read: readThreadTimes}

// contention measures how long the kernel lets this process's threads wait for a processor. Go counts their goroutines as running.
// That hides an overload if GOMAXPROCS exceeds what the process gets, as in a container with a CPU request on a full machine.
// It is safe for concurrent use.
type contention struct {
	read func() threadTimes

	mu           sync.Mutex
	last         threadTimes // guarded by mu
	readAt       time.Time   // guarded by mu
	waitingShare float64     // guarded by mu; of the threads' time between the last two readings
}

// threadTimes has the sums over all threads since their start.
type threadTimes struct{ running, waiting time.Duration }

// holdsBack reports whether one of the goroutines that Go counts as running is likely to wait in the kernel.
//
// The share is an average, but the count is of this moment. So a process without work is idle at once, however full its machine is.
func (c *contention) holdsBack(now time.Time, running int) bool {
	others := running - 1 // the caller has a processor
	if others <= 1 {      // Go also counts the thread that it has woken to look for work
		return false
	}
	return float64(others)*c.share(now) >= 1
}

// share returns waitingShare. A reading opens a file for each thread, so it serves for a groupWait.
func (c *contention) share(now time.Time) float64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	if now.Sub(c.readAt) < groupWait {
		return c.waitingShare
	}

	times := c.read()
	running, waiting := times.running-c.last.running, times.waiting-c.last.waiting
	c.last, c.readAt = times, now

	// A thread that ends takes its times along.
	if running > 0 && waiting >= 0 {
		c.waitingShare = float64(waiting) / float64(running+waiting)
	}
	return c.waitingShare
}

// readThreadTimes returns zero where the system does not report the times. Only Linux does.
func readThreadTimes() (sum threadTimes) {
	self, err := procfs.Self()
	if err != nil {
		return sum
	}
	threads, err := procfs.AllThreads(self.PID)
	if err != nil {
		return sum
	}

	for _, thread := range threads {
		stat, err := thread.Schedstat()
		if err != nil {
			continue
		}
		sum.running += time.Duration(stat.RunningNanoseconds)
		sum.waiting += time.Duration(stat.WaitingNanoseconds)
	}
	return sum
}
