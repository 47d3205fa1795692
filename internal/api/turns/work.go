package turns

import (
	"sync/atomic"
	"time"
)

// A node has much work under way if it reaches any of these bounds.
const (
	// manyRunning bounds the submissions that each step of a vote waits for.
	// Small ones share their verification and sync, so that up to smallPerLarge of them count as one. Otherwise those that
	// only wait for a slow disk would reach the bound.
	manyRunning   = 32
	smallPerLarge = 8
	// manyUncommitted bounds small submissions, whose requests cost more than their transactions. Four orderers with a quarter
	// of a core each commit so many from each in about a second. They count only once the oldest has waited for
	// uncommittedAge: a chain that commits sooner keeps up, and turns would only make its groups and blocks smaller.
	manyUncommitted = 128
	uncommittedAge  = 500 * time.Millisecond
	// A pool with backlogBytes, whose oldest transaction has waited for backlogAge, bounds batches. A younger pool may have
	// any size, since large blocks are cheaper. After 2 s the orderers would suspect their leader of censorship.
	backlogBytes = 256 << 10
	backlogAge   = time.Second
)

// work tracks the submissions that have begun. Only their ends may be concurrent.
type work struct {
	running atomic.Int64               // sum of the weights
	begun   [manyUncommitted]time.Time // a ring with the last submissions
	first   int                        // index of the earliest time in begun
}

// begin counts a submission with so many bytes as running, until end is called.
func (w *work) begin(now time.Time, bytes int) (end func()) {
	w.begun[w.first] = now
	w.first = (w.first + 1) % len(w.begun)

	weight := int64(min(max(bytes, groupBytes/smallPerLarge), groupBytes))
	w.running.Add(weight)
	return func() { w.running.Add(-weight) }
}

// isMuch reports whether much work is under way, given the pool's bytes and the arrival of its oldest transaction.
func (w *work) isMuch(now time.Time, pending int, oldest time.Time) bool {
	hasManyRunning := w.running.Load() >= manyRunning*groupBytes
	hasManyUncommitted := pending > 0 && w.begun[w.first].After(oldest) // blocks take the oldest transactions first
	commitsSlowly := now.Sub(oldest) >= uncommittedAge
	hasBacklog := pending >= backlogBytes && now.Sub(oldest) >= backlogAge
	return hasManyRunning || (hasManyUncommitted && commitsSlowly) || hasBacklog
}
