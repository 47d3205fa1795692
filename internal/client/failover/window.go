package failover

import (
	"container/list"
	"context"
	"errors"
	"sync"
	"time"
)

// The limits of a window, in bytes of transactions.
const (
	// maxWindow exceeds what a peer admits at once, so that the window delays nothing on long links.
	maxWindow = 16 << 20
	// minWindow is what a client keeps offering to busy peers.
	minWindow = 256 << 10
	// minCost is what a smaller transaction counts for.
	minCost = 1 << 10
)

var errStalled = errors.New("it was not sent, since the client's earlier calls have failed")

// window bounds the transactions that a client's calls have open. The other calls wait, and send nothing.
//
// A call that busy peers refuse gives its room up, and the window shrinks to what is still open. It grows by what is
// committed, and has its full size again once no call waits. So retries follow the commits, however many calls there are.
type window struct {
	mu         sync.Mutex // guards all below, and the slots
	limit      int        // it applies only while calls wait
	used       int
	calls      int       // that have room
	progressAt time.Time // when a transaction last succeeded
	// The slots that wait. Refused ones go first, since they are signed and can expire.
	refused, fresh list.List
}

// Slot is the place of one call in its client's window.
type Slot struct {
	peers *Peers
	cost  int

	hasRoom       bool
	hasProgressed bool
	since         time.Time     // when its wait began
	woken         chan struct{} // closed at the end of that wait
}

// Enter blocks until the client's window admits a call whose transactions have the given sizes in bytes. Unless it returns
// an error, the caller must call Leave.
func (p *Peers) Enter(ctx context.Context, sizes ...int) (*Slot, error) {
	s := &Slot{peers: p}
	for _, size := range sizes {
		s.cost += max(size, minCost)
	}

	w := &p.window
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.refused.Len()+w.fresh.Len() == 0 {
		w.limit = maxWindow
	}
	place := s.join(&w.fresh)
	defer w.fresh.Remove(place)

	s.wait(ctx, nil)
	switch {
	case s.hasRoom:
		return s, nil
	case ctx.Err() != nil:
		return nil, context.Cause(ctx)
	}
	return nil, errStalled
}

// Leave ends a call.
func (s *Slot) Leave() {
	w := &s.peers.window
	w.mu.Lock()
	defer w.mu.Unlock()

	isLastRefused := !s.hasRoom && w.refused.Len() == 0
	if isLastRefused { // otherwise only a commit would end the others' wait
		w.limit = maxWindow
	}

	s.release()
	if s.hasProgressed {
		w.limit = min(w.limit+s.cost, maxWindow)
	}
	w.admit()
}

// Progress notes the success of one of the call's transactions.
func (s *Slot) Progress() {
	w := &s.peers.window
	w.mu.Lock()
	defer w.mu.Unlock()
	s.hasProgressed = true
	w.progressAt = time.Now()
}

// backOff lets a call that has been refused since some time wait for room again, unless the window is at its minimum. It
// returns false if ctx or the patience ends first.
func (s *Slot) backOff(ctx context.Context, since time.Time) bool {
	w := &s.peers.window
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.used-s.cost < minWindow {
		return true
	}

	s.release()
	w.limit = w.used
	place := s.join(&w.refused)
	defer w.refused.Remove(place)

	s.since = since
	for !s.hasRoom && s.patienceLeft() > 0 && ctx.Err() == nil {
		s.wait(ctx, time.After(s.patienceLeft()))
	}
	return s.hasRoom
}

// dismissOverdue is for a call that has exhausted its patience. It ends the calls that have waited for a whole patience without any
// success. Otherwise each windowful of them would spend a patience of its own on the same outage.
func (w *window) dismissOverdue() {
	w.mu.Lock()
	defer w.mu.Unlock()
	for w.fresh.Len() > 0 {
		s := w.fresh.Front().Value.(*Slot)
		if s.patienceLeft() > 0 {
			return
		}
		w.fresh.Remove(w.fresh.Front())
		close(s.woken)
	}
}

// openCalls returns the number of calls that have room.
func (w *window) openCalls() int {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.calls
}

// renew returns from when the patience of a call counts, if the peers have been overloaded since some time.
func (w *window) renew(since time.Time) time.Time {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.progressAt.After(since) {
		return w.progressAt
	}
	return since
}

// The caller of each function below holds the window's lock.

func (s *Slot) join(queue *list.List) *list.Element {
	s.since = time.Now()
	s.woken = make(chan struct{})
	place := queue.PushBack(s)
	s.peers.window.admit()
	return place
}

// wait releases the lock until the slot is woken, ctx is done, or the time is over.
func (s *Slot) wait(ctx context.Context, timeout <-chan time.Time) {
	s.peers.window.mu.Unlock()
	defer s.peers.window.mu.Lock()
	select {
	case <-s.woken:
	case <-ctx.Done():
	case <-timeout:
	}
}

func (s *Slot) patienceLeft() time.Duration {
	return s.peers.patience - min(time.Since(s.since), time.Since(s.peers.window.progressAt))
}

func (s *Slot) release() {
	if s.hasRoom {
		s.hasRoom = false
		s.peers.window.used -= s.cost
		s.peers.window.calls--
	}
}

func (w *window) admit() {
	for _, queue := range []*list.List{&w.refused, &w.fresh} {
		for queue.Len() > 0 && w.used < w.limit {
			s := queue.Remove(queue.Front()).(*Slot)
			s.hasRoom = true
			w.used += s.cost
			w.calls++
			close(s.woken)
		}
	}
}
