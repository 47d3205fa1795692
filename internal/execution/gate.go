package execution

import (
	"context"
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"

	"grapevine/app"
)

const (
	// maxReaders is the maximum number of concurrent calls of Check, and that of Query (a guess).
	maxReaders = 64
	// checkTurn is how long checks may begin new units while the loop waits for them. Without it, a chain that always has a block waiting
	// would admit one unit for each block, however cheap that unit is.
	checkTurn = 100 * time.Millisecond
)

// gate keeps checks and queries apart from the loop's calls. Its rules are:
//
//   - The application gets work in units whose size no client chooses: one query, or checkUnit transactions.
//   - Between units a waiting block goes first: before a query at once, and before a check after checkTurn.
//   - The loop waits for the queries first, and admits checks meanwhile. So a check does not wait for a query through a block.
type gate struct {
	checks, queries lane
	wanted          atomic.Pointer[time.Time] // since when the loop waits for checks; nil: it does not
}

// lane admits one kind of reader. A reader takes a slot first, so that the loop queues only behind those that run.
type lane struct {
	slots, running *semaphore.Weighted
	behind         *semaphore.Weighted // the slots of another lane, whose earlier readers go first; nil: none
}

// newGate returns the gate of an application. One in another process serves one reader of each kind at a time. The others must queue
// outside the gate, or a block would wait for all of them.
func newGate(a app.Application) *gate {
	newLane := func(slots int64) lane {
		return lane{slots: semaphore.NewWeighted(slots), running: semaphore.NewWeighted(maxReaders)}
	}
	if _, isRemote := a.(Foreign); !isRemote {
		return &gate{checks: newLane(maxReaders), queries: newLane(maxReaders)}
	}
	g := &gate{checks: newLane(1), queries: newLane(1)}
	g.queries.behind = g.checks.slots // CometBFT's server takes one lock for each request, so a query could come between any two checks
	return g
}

// lock waits for the running checks and queries to return, and blocks new ones until unlock.
func (g *gate) lock(ctx context.Context) error {
	if err := g.queries.running.Acquire(ctx, maxReaders); err != nil {
		return err
	}
	g.wanted.Store(new(time.Now()))
	defer g.wanted.Store(nil)
	err := g.checks.running.Acquire(ctx, maxReaders)
	if err != nil {
		g.queries.running.Release(maxReaders)
	}
	return err
}

// tryLock is lock without waiting: it fails if a check or a query is running.
func (g *gate) tryLock() bool {
	if !g.queries.running.TryAcquire(maxReaders) {
		return false
	}
	if !g.checks.running.TryAcquire(maxReaders) {
		g.queries.running.Release(maxReaders)
		return false
	}
	return true
}

func (g *gate) unlock() {
	g.checks.running.Release(maxReaders)
	g.queries.running.Release(maxReaders)
}

// isOverdue reports whether a check must leave the gate before its next unit.
func (g *gate) isOverdue() bool {
	since := g.wanted.Load()
	return since != nil && time.Since(*since) >= checkTurn
}

// take acquires one unit of a semaphore. It takes a free one even if ctx is done.
func take(ctx context.Context, s *semaphore.Weighted) bool {
	return s.TryAcquire(1) || s.Acquire(ctx, 1) == nil
}

// tryEnter is enter without waiting.
func (l lane) tryEnter() bool {
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	return l.enter(ctx)
}

// enter reports whether it has admitted a reader, which must then leave. It takes what is free even if ctx is done.
func (l lane) enter(ctx context.Context) bool {
	if !take(ctx, l.slots) {
		return false
	}
	hasTurn := l.behind == nil || take(ctx, l.behind)
	if hasTurn && l.behind != nil {
		l.behind.Release(1)
	}
	if !hasTurn || !take(ctx, l.running) {
		l.slots.Release(1)
		return false
	}
	return true
}

func (l lane) leave() {
	l.running.Release(1)
	l.slots.Release(1)
}
