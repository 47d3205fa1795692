package turns

import (
	"runtime"
	"runtime/metrics"
	"time"
)

// IsProcessorBusy yields the processor once, and reports whether goroutines still wait for one.
func IsProcessorBusy() bool {
	before := time.Now()
	runtime.Gosched()

	// In the virtual time of testing/synctest, work takes no time.
	if time.Since(before) == 0 {
		return false
	}

	runnable := []metrics.Sample{{Name: "/sched/goroutines/runnable:goroutines"}}
	metrics.Read(runnable)
	return runnable[0].Value.Uint64() > 0
}
