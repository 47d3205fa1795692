package execution

import (
	"context"
	"slices"
	"sync"
	"time"
)

const (
	// maxReaders is the maximum number of concurrent calls of Check, and that of Query. maxOfClient is one client's share (guesses).
	maxReaders, maxOfClient = 64, 8
	// checkGrace is how long the checks that have come before a block may begin further units. Without it, a chain that always has a block
	// waiting would admit one unit for each block, however cheap that unit is.
	checkGrace = 100 * time.Millisecond
)

// kind is that of a reader's calls.
type kind int

const (
	checks kind = iota
	queries
)

// gate decides whose call the application gets next. Readers wait here and not in the application, where they could be neither reordered
// nor dropped. The rules are:
//
//   - A turn is one call, whose size no client chooses: a query, or checkUnit transactions.
//   - Each client has a queue for each kind. This is fair queueing by time: the oldest call is next, but after a call its queue loses
//     priority for that call's duration times the number of other active queues. So a call waits for about one call of each other queue.
//     No queue is charged or credited for a recheck. A failed call is charged until the next Info ends, since all others wait for that.
//   - The loop has the application alone, and goes first: before a query at once, and before an earlier check after checkGrace.
//   - Checks continue while the loop waits for queries. So a check does not wait for a query through a block.
//   - A client whose calls have made the peer turn everybody away gets no turn for as long again: see rests.
type gate struct {
	conditions func() conditions

	mu       sync.Mutex
	queues   map[queueKey]*queue // those that are in use or set back
	running  [2]int              // by kind
	tickets  uint64              // counts the entries into queues
	claim    *claim              // nil: the loop does not wait
	isLocked bool                // by the loop
	rests    rests
}

// conditions say which readers the application can take now.
type conditions struct {
	isRemote  bool // it has one connection for each kind
	isSerial  bool // it holds one lock during all calls
	isDoubted bool // a reader has failed, so the loop is to call Info
	isSlow    bool // it is so far behind the ledger that it takes no transactions
}

type queueKey struct {
	client string
	kind   kind
}

type queue struct {
	waiting []*turn
	running int
	due     time.Time // its calls count as if they had not come before
	failed  time.Time // the beginning of its call that has failed since the last Info; zero: none has
}

func (q *queue) isInUse() bool { return q.running > 0 || len(q.waiting) > 0 }

// claim is the loop's wait for the gate.
type claim struct {
	granted chan struct{}
	since   time.Time
	// graceEnd and lastTicket limit the checks that go first. They are set when no query runs any more.
	graceEnd   time.Time
	lastTicket uint64
}

// turn is a reader's place at the gate. One goroutine uses it at a time, and the last must call leave.
type turn struct {
	gate    *gate
	key     queueKey
	granted chan struct{} // closed when the reader may call; nil: it neither waits nor runs
	// isRecheck means that its last call had pending transactions, whose cost its client has not chosen.
	isRecheck bool
	hasFailed bool // its last call

	// The gate's mutex guards these.
	isRunning           bool
	since               time.Time // of its wait, or of its call
	ticket, firstTicket uint64
}

// newTurn returns a turn of the context's client. It does not wait yet.
func (g *gate) newTurn(ctx context.Context, k kind) *turn {
	client := ClientOf(ctx)
	if client != idleClient {
		g.mu.Lock()
		defer g.mu.Unlock()
		g.rests.meet(client)
	}
	return &turn{gate: g, key: queueKey{client, k}}
}

// join enters the queue, unless the reader waits or runs already.
func (t *turn) join() {
	if t.granted == nil {
		t.gate.change(t.enqueue)
	}
}

// yield ends a call, and enters the queue in the same step, so that the reader's next call can go before those of costlier clients.
func (t *turn) yield() {
	t.gate.change(func(now time.Time) {
		t.remove(now)
		t.enqueue(now)
	})
}

// leave ends the reader's wait or call, if any.
func (t *turn) leave() {
	if t.granted != nil {
		t.gate.change(t.remove)
	}
}

// isGranted reports whether the reader may call.
func (t *turn) isGranted() bool {
	select {
	case <-t.granted:
		return true
	default:
		return false
	}
}

func (t *turn) enqueue(now time.Time) {
	g := t.gate
	q := g.queues[t.key]
	if q == nil {
		q = new(queue)
		g.queues[t.key] = q
	}
	g.tickets++
	if t.granted, t.since, t.ticket = make(chan struct{}), now, g.tickets; t.firstTicket == 0 {
		t.firstTicket = t.ticket
	}
	q.waiting = append(q.waiting, t)
}

func (t *turn) remove(now time.Time) {
	g := t.gate
	q := g.queues[t.key]
	if t.granted = nil; !t.isRunning {
		q.waiting = slices.DeleteFunc(q.waiting, func(other *turn) bool { return other == t })
		return
	}
	t.isRunning = false
	q.running--
	g.running[t.key.kind]--
	if g.claim != nil || now.Sub(t.since) >= readTimeout && g.conditions().isDoubted {
		g.rests.heldUp(t, now)
	}
	if t.isRecheck {
		g.discount(t.since, now)
		return
	}
	if t.hasFailed {
		q.failed = t.since
	}
	g.setBack(q, t.since, now)
}

// discount keeps the queues from catching up during a recheck that ends now.
func (g *gate) discount(begun, now time.Time) {
	for _, q := range g.queues {
		if q.due.After(begun) {
			q.due = q.due.Add(now.Sub(begun))
		}
	}
}

// afterRechecks tells the gate when the loop has begun rechecks of its own. They do not count towards a rest either.
func (g *gate) afterRechecks(begun time.Time) {
	g.change(func(now time.Time) {
		g.discount(begun, now)
		for client, end := range g.rests.ends {
			if end.After(begun) {
				g.rests.ends[client] = end.Add(now.Sub(begun))
			}
		}
	})
}

// setBack charges a queue for a call that ends now.
func (g *gate) setBack(q *queue, begun, now time.Time) {
	others := 0
	for _, other := range g.queues {
		if other != q && other.isInUse() {
			others++
		}
	}
	q.due = later(q.due, now.Add(now.Sub(begun)*time.Duration(max(others, 1))))
}

// change calls do with the mutex, and then admits whoever may go.
func (g *gate) change(do func(now time.Time)) {
	g.mu.Lock()
	defer g.mu.Unlock()
	now := time.Now()
	if do(now); g.isLocked {
		return
	}
	if c := g.claim; c != nil && c.graceEnd.IsZero() && g.running[queries] == 0 {
		c.graceEnd, c.lastTicket = now.Add(checkGrace), g.tickets
	}
	for q := g.next(now); q != nil; q = g.next(now) {
		t := q.waiting[0]
		q.waiting, t.isRunning, t.since = q.waiting[1:], true, now
		q.running++
		g.running[t.key.kind]++
		close(t.granted)
	}
	if g.claim != nil && g.isIdle() {
		if g.rests.waited = now.Sub(g.claim.since); !g.conditions().isDoubted { // otherwise Info comes first
			g.rests.settle(now, 0, g.conditions().isSlow)
		}
		close(g.claim.granted)
		g.claim, g.isLocked = nil, true
	}
}

func (g *gate) isIdle() bool { return g.running == [2]int{} }

// next returns the queue whose first reader goes next, or nil. It forgets the queues that no longer matter.
func (g *gate) next(now time.Time) (best *queue) {
	c := g.conditions()
	var bestAt time.Time
	for key, q := range g.queues {
		if !q.isInUse() && !q.due.After(now) && q.failed.IsZero() {
			delete(g.queues, key)
		}
		if len(q.waiting) == 0 || q.running == maxOfClient || g.rests.isResting(key.client, now) || !g.admits(now, c, q.waiting[0]) {
			continue
		}
		t := q.waiting[0]
		if at := later(t.since, q.due); best == nil || at.Before(bestAt) || at.Equal(bestAt) && t.ticket < best.waiting[0].ticket {
			best, bestAt = q, at
		}
	}
	return best
}

// admits reports whether the application has room for a reader, and the loop lets it go first.
func (g *gate) admits(now time.Time, c conditions, t *turn) bool {
	switch running := g.running[t.key.kind]; {
	case running == maxReaders, c.isRemote && running > 0, c.isSerial && !g.isIdle():
		return false
	case c.isDoubted && c.isRemote: // only Info restores a connection
		return false
	case g.claim == nil && !c.isDoubted:
		return true
	case t.key.kind == queries:
		return false
	case g.running[queries] > 0:
		return true
	}
	return !c.isDoubted && t.firstTicket <= g.claim.lastTicket && now.Before(g.claim.graceEnd)
}

// lock waits until the loop has the application alone, which lasts until unlock.
func (g *gate) lock(ctx context.Context) error {
	c := &claim{granted: make(chan struct{}), since: time.Now()}
	g.change(func(time.Time) { g.claim = c })
	select {
	case <-c.granted:
		return nil
	case <-ctx.Done():
		g.unlock()
		return ctx.Err()
	}
}

// tryLock is lock without waiting: it fails if a check or a query is running.
func (g *gate) tryLock() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.isLocked = g.isIdle()
	return g.isLocked
}

func (g *gate) unlock() { g.change(func(time.Time) { g.claim, g.isLocked = nil, false }) }

// afterInfo tells the gate how long Info has taken. The loop holds the gate.
func (g *gate) afterInfo(took time.Duration) {
	g.change(func(now time.Time) {
		g.rests.settle(now, took, g.conditions().isSlow)
		for _, q := range g.queues {
			if !q.failed.IsZero() {
				g.setBack(q, q.failed, now)
				q.failed = time.Time{}
			}
		}
	})
}

// caughtUp tells the gate that no block waits.
func (g *gate) caughtUp() { g.change(func(time.Time) { clear(g.rests.owed) }) }

func later(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}
