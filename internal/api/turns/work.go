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
	// A backlog bounds batches. A pool is one if its oldest transaction has waited for backlogAge, and it has backlogTxs or
	// this node has been offered backlogBytes since. A younger pool may have any size, since large blocks are cheaper. After
	// 2 s the orderers would suspect their leader of censorship.
	//
	// The pool's bytes do not count. A saturated network that keeps up has megabytes of large transactions under way, as in
	// lab bench links, and turns would double their latency.
	backlogAge   = time.Second
	backlogTxs   = 1024
	backlogBytes = 1 << 20
)

// work tracks the submissions that have begun. Only their ends may be concurrent.
type work struct {
	running atomic.Int64                // sum of the weights
	begun   [manyUncommitted]submission // a ring with the last ones
	first   int                         // index of the earliest in begun
}

type submission struct {
	begunAt time.Time
	bytes   int
}

// begin counts a submission with so many bytes as running, until end is called.
func (w *work) begin(now time.Time, bytes int) (end func()) {
	w.begun[w.first] = submission{now, bytes}
	w.first = (w.first + 1) % len(w.begun)

	weight := int64(min(max(bytes, groupBytes/smallPerLarge), groupBytes))
	w.running.Add(weight)
	return func() { w.running.Add(-weight) }
}

// isMuch reports whether much work is under way, given the number of pending transactions and the arrival of the oldest.
func (w *work) isMuch(now time.Time, pending int, oldest time.Time) bool {
	if w.running.Load() >= manyRunning*groupBytes {
		return true
	}

	age := now.Sub(oldest)
	commitsPromptly := pending == 0 || age < uncommittedAge
	if commitsPromptly {
		return false
	}

	uncommitted, bytes := w.begunAfter(oldest) // blocks take the oldest transactions first
	hasBacklog := age >= backlogAge && (pending >= backlogTxs || bytes >= backlogBytes)
	return uncommitted == manyUncommitted || hasBacklog
}

// begunAfter returns how many of the last submissions have begun after a time, and their size. Refused ones count too, since
// they cost almost as much.
func (w *work) begunAfter(t time.Time) (count, bytes int) {
	for _, s := range w.begun {
		if s.begunAt.After(t) {
			count++
			bytes += s.bytes
		}
	}
	return count, bytes
}
