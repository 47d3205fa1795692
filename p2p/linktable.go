package p2p

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/libp2p/go-libp2p/core/network"

	"grapevine/p2p/wire"
)

// linkTable has a host's links, and the reasons why it has no neighbours. All goroutines use it.
type linkTable struct {
	mu             sync.RWMutex
	byConn         map[network.Conn]*link // guarded by mu; all links
	neighbours     map[wire.PeerID]*link  // guarded by mu; the links in use
	neighbourAdded chan struct{}          // guarded by mu; closed and replaced when a neighbour is added
	runLink        func(*link)            // guarded by mu; starts a link's goroutine; nil unless Run is active
	closed         bool                   // guarded by mu
	hadNeighbour   bool                   // guarded by mu; this host has had a neighbour since it started
	lastLinkID     uint64                 // guarded by mu

	disconnecting atomic.Pointer[link] // the link that disconnectLargestQueue has closed and that has not ended yet; nil: none

	// A new neighbour resets these reasons to nil.
	clockError      atomic.Pointer[error]       // see Host.ClockError
	refusal         atomic.Pointer[string]      // see Host.NotAdmitted
	lastDialFailure atomic.Pointer[dialFailure] // see Host.Isolated
}

// count returns the number of neighbours.
func (t *linkTable) count() int {
	t.mu.RLock()
	defer t.mu.RUnlock()
	return len(t.neighbours)
}

// linkOf returns a connection's link, or nil if it has ended.
func (t *linkTable) linkOf(c network.Conn) *link {
	t.mu.RLock()
	defer t.mu.RUnlock()
	return t.byConn[c]
}

// add adds a link for a new connection. libp2p calls add and remove synchronously.
func (t *linkTable) add(c network.Conn, newLink func(id uint64, c network.Conn) *link) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.closed {
		go c.Close() // outside the lock, which remove needs; closing libp2p waits for the connection
		return
	}
	t.lastLinkID++
	l := newLink(t.lastLinkID, c)
	t.byConn[c] = l
	if t.runLink != nil {
		t.runLink(l)
	}
}

// remove removes the link of a closed connection.
func (t *linkTable) remove(c network.Conn) {
	t.mu.Lock()
	l := t.byConn[c]
	delete(t.byConn, c)
	t.mu.Unlock()
	if l != nil {
		l.onClosed()
	}
}

// addNeighbour makes a link the one that Send uses for the link's peer. It returns false if the link has ended.
func (t *linkTable) addNeighbour(l *link) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	select {
	case <-l.closing:
		return false
	default:
		l.upSince = time.Now()
		t.hadNeighbour = true
		t.neighbours[l.peer] = l
		t.clockError.Store(nil)
		t.refusal.Store(nil)
		t.lastDialFailure.Store(nil)
		close(t.neighbourAdded)
		t.neighbourAdded = make(chan struct{})
		return true
	}
}

// isInUse reports whether a link is the one that Send uses for the link's peer.
func (t *linkTable) isInUse(l *link) bool { return t.neighbourLink(l.peer) == l }

// neighbourLink returns the link that Send uses for a peer, or nil.
func (t *linkTable) neighbourLink(p wire.PeerID) *link {
	t.mu.RLock()
	defer t.mu.RUnlock()
	return t.neighbours[p]
}

// awaitNeighbour waits until a peer is a neighbour, and returns its link. It returns nil if ctx is done first.
func (t *linkTable) awaitNeighbour(ctx context.Context, p wire.PeerID) *link {
	for {
		t.mu.RLock()
		l, added := t.neighbours[p], t.neighbourAdded
		t.mu.RUnlock()
		if l != nil {
			return l
		}

		select {
		case <-added:
		case <-ctx.Done():
			return nil
		}
	}
}

func (t *linkTable) neighbourLinks() []*link {
	t.mu.RLock()
	defer t.mu.RUnlock()
	return slices.Collect(maps.Values(t.neighbours))
}

// removeNeighbour ends the use of a link, unless another link to the peer is in use.
func (t *linkTable) removeNeighbour(l *link) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.neighbours[l.peer] == l {
		delete(t.neighbours, l.peer)
	}
}

// drain tells a handler that this host will close the connection to a neighbour.
func (t *linkTable) drain(p wire.PeerID, to Handler) {
	t.mu.RLock()
	defer t.mu.RUnlock() // a link waits for its goroutines only after it has been removed
	l := t.neighbours[p]
	if handler, ok := to.(LeavingHandler); ok && l != nil && l.outbound() {
		l.wg.Go(func() { handler.PeerLeaving(l.peer) })
	}
}

// setDead passes the verdict about a member to its link, if it is a neighbour. It never blocks.
func (t *linkTable) setDead(p wire.PeerID, isDead bool) {
	l := t.neighbourLink(p)
	if l == nil {
		return
	}

	wasDead := l.isDead.Swap(isDead)
	if wasDead == isDead {
		return
	}
	select {
	case l.judged <- struct{}{}:
	default: // the link has yet to read the verdict
	}
}

// disconnectLargestQueue disconnects the neighbour with the most bytes in its queues. A peer that sends many requests and
// does not read the answers must not use up the shared budget. The method does nothing while the link of an earlier call has
// not ended yet.
func (t *linkTable) disconnectLargestQueue() {
	t.mu.RLock()
	defer t.mu.RUnlock() // the lock keeps the selected link from ending before disconnecting is set, since its end clears disconnecting
	var largest *link
	bytes := 0
	for _, l := range t.neighbours {
		n := l.queuedBytes()
		isTie := largest != nil && n == bytes
		if n > bytes || isTie && l.peer < largest.peer { // on a tie, select the lower ID
			largest, bytes = l, n
		}
	}
	if largest != nil && t.disconnecting.CompareAndSwap(nil, largest) {
		largest.fail(fmt.Errorf("the shared limit of all queues is reached, and this peer's queues hold the most, %d bytes", bytes))
	}
}
