// Package turns gives the chain the processor before new submissions.
//
// This package is for contributors.
//
// Go has no priorities, so each step of a vote waits for all requests that are runnable. Under overload rounds then time
// out, and the throughput falls. To refuse the excess is no remedy, since a refusal costs almost as much as an acceptance.
// So submissions take turns:
//
//   - While the node has little work under way, a submission begins at once, however busy the process is.
//   - Otherwise it begins when the process is idle at least half of the time, or when it has been the next one for too long.
//   - Each connection has a lane, and the lanes alternate.
//   - While many submissions wait, their connections are read only once in a turn. The excess stays in the sockets.
//   - A submission that gets no turn in time is refused. These are few, since the queue holds few.
//
// Costly reads take turns only while submissions wait, and other requests, such as health probes, never. The package starts no goroutine.
package turns

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"grapevine/mempool"
)

const (
	// groupBytes is how much may begin after one wait for the processor. Small submissions then share a sync of the journal.
	groupBytes = 4 << 10
	// minPoll and maxPoll bound the time between two checks of the processor. It grows under overload, since each check wakes
	// a thread.
	minPoll, maxPoll = time.Millisecond, 20 * time.Millisecond
	// groupWait bounds the wait for the processor, since other work may keep the process busy for ever. A large submission
	// waits so long for each groupBytes, up to maxWait. The resulting 20 kB a second do not overload a quarter of a core.
	groupWait = 200 * time.Millisecond
	maxWait   = time.Second
	// patience is how long a submission waits behind others. Together with maxWait it is less than the 5 s after which the
	// client libraries send a request again.
	patience = 3 * time.Second
	// longQueue is the number of waiting submissions from which further ones stay in the sockets. It is more than a connection
	// carries, so that a lone client's submissions do not delay its streams.
	longQueue = 128
)

// ErrNoTurn means that a submission has waited in vain.
var ErrNoTurn = fmt.Errorf("%w: this node's processors are overloaded: submit the same bytes again later, or to another peer", mempool.ErrBusy)

// Config configures a Queue. All fields are required.
type Config struct {
	// Pending returns the number of transactions that wait for a block, and since when a block could have taken the oldest.
	Pending func() (count int, oldest time.Time)
	// IsBusy reports whether other work waits for a processor: see IsProcessorBusy.
	IsBusy func() bool
	// OnOverload is called for each submission that has waited for groupWait or longer.
	OnOverload func()
}

// Queue decides when the submissions to a node begin. It is safe for concurrent use.
type Queue struct {
	cfg     Config
	waiting atomic.Int64 // number of submissions that have not begun

	front     place
	work      work      // guarded by front
	pauseEnd  time.Time // guarded by front; until then an idle processor does not end a wait
	groupRest int       // guarded by front; bytes that may begin before the next wait for the processor
}

// New returns an empty queue.
func New(cfg Config) *Queue { return &Queue{cfg: cfg, front: make(place, 1)} }

// IsLong reports whether requests have to wait in the sockets.
func (q *Queue) IsLong() bool { return q.waiting.Load() >= longQueue }

// begin waits until a submission may begin, and counts it as running until done is called. The caller has the front.
func (q *Queue) begin(ctx context.Context, bytes int) (done func(), err error) {
	if q.groupRest < bytes {
		q.awaitProcessor(ctx, bytes)
		if ctx.Err() != nil {
			return nil, context.Cause(ctx)
		}
		q.groupRest = groupBytes
	}
	q.groupRest -= bytes

	return q.work.begin(time.Now(), bytes), nil
}

// awaitProcessor leaves the processors to the work under way, before a submission with so many bytes.
func (q *Queue) awaitProcessor(ctx context.Context, bytes int) {
	groups := max(bytes/groupBytes, 1)
	end := time.Now().Add(min(time.Duration(groups)*groupWait, maxWait))

	for time.Now().Before(end) && q.hasMuchWork() {
		checked := time.Now()
		isBusy := q.cfg.IsBusy()
		pause := max(q.pauseEnd.Sub(checked), 0)
		if !isBusy && pause == 0 {
			return
		}

		select {
		case <-time.After(min(max(pause, minPoll), maxPoll, time.Until(end))):
		case <-ctx.Done():
			return
		}

		// An overloaded node is idle for moments too, while it waits for its peers or its disk. So it has to be idle for
		// as long as it has been busy.
		if isBusy {
			pause += time.Since(checked)
			q.pauseEnd = time.Now().Add(min(pause, groupWait))
		}
	}
}

func (q *Queue) hasMuchWork() bool {
	pending, oldest := q.cfg.Pending()
	return q.work.isMuch(time.Now(), pending, oldest)
}

// Lane has the submissions of one connection. Only its first one competes with other lanes. It is safe for concurrent use.
type Lane struct {
	queue *Queue
	front place

	mu      sync.Mutex
	waiting int       // guarded by mu; number of submissions that have not begun
	moved   sync.Cond // signals that waiting has decreased
}

// NewLane returns the lane for a new connection.
func (q *Queue) NewLane() *Lane {
	l := &Lane{queue: q, front: make(place, 1)}
	l.moved.L = &l.mu
	return l
}

// Await waits for the turn of a submission with so many bytes. An error is ErrNoTurn, or the cause of ctx. Otherwise
// the caller must call done once, when the transactions are in the pool or refused.
func (l *Lane) Await(ctx context.Context, bytes int) (done func(), err error) {
	l.enter()
	defer l.exit(time.Now())

	// The patience does not apply at the front: a submission may get there at its very end.
	queued, cancel := context.WithTimeoutCause(ctx, patience, ErrNoTurn)
	defer cancel()
	if err := l.front.take(queued); err != nil {
		return nil, err
	}
	defer l.front.leave()
	if err := l.queue.front.take(queued); err != nil {
		return nil, err
	}
	defer l.queue.front.leave()

	return l.queue.begin(ctx, bytes)
}

// Yield waits for the turn of a costly read, if submissions wait. Readers would otherwise keep the process busy, and so take
// the time that the submissions leave to the chain. A read is never refused: it begins after maxWait at the latest.
func (l *Lane) Yield(ctx context.Context) {
	if l.queue.waiting.Load() == 0 {
		return
	}

	ctx, cancel := context.WithTimeout(ctx, maxWait)
	defer cancel()

	if l.front.take(ctx) != nil {
		return
	}
	defer l.front.leave()

	if l.queue.front.take(ctx) == nil {
		l.queue.front.leave()
	}
}

func (l *Lane) enter() {
	l.queue.waiting.Add(1)

	l.mu.Lock()
	defer l.mu.Unlock()
	l.waiting++
}

func (l *Lane) exit(entered time.Time) {
	l.queue.waiting.Add(-1)
	if time.Since(entered) >= groupWait {
		l.queue.cfg.OnOverload()
	}

	l.mu.Lock()
	defer l.mu.Unlock()
	l.waiting--
	l.moved.Broadcast()
}

// AwaitRead waits until the connection may be read: at most until one of its submissions stops waiting.
func (l *Lane) AwaitRead() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.waiting > 0 && l.queue.IsLong() {
		l.moved.Wait()
	}
}

// place is a lock that goroutines get in order of arrival. Its capacity is 1.
type place chan struct{}

func (p place) take(ctx context.Context) error {
	select {
	case p <- struct{}{}:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

func (p place) leave() { <-p }
