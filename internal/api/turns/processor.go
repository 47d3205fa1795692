package turns

import (
	"runtime"
	"runtime/metrics"
	"time"
)

// IsProcessorBusy yields the processor once, and reports whether goroutines still wait for one, in Go's queues or in the kernel's.
func IsProcessorBusy() bool {
	before := time.Now()
	runtime.Gosched()

	// In the virtual time of testing/synctest, work takes no time.
	if time.Since(before) == 0 {
		return false
	}

	goroutines := []metrics.Sample{{Name: "/sched/goroutines/runnable:goroutines"}, {Name: "/sched/goroutines/running:goroutines"}}
	metrics.Read(goroutines)
	runnable, running := goroutines[0].Value.Uint64(), goroutines[1].Value.Uint64()

	return runnable > 0 || machine.holdsBack(time.Now(), int(running))
}
