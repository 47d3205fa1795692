package catchup

import (
	"slices"
	"time"

	"grapevine/dissemination/deadline"
	"grapevine/p2p/wire"
)

// If many members return together, and each asks all orderers, the ranges crowd the votes and transactions out of every orderer's
// uplink. So while the chain is busy they queue for the orderers, in the order of their IDs. Meanwhile they ask other members, such as
// those that have had their turn.

const (
	// servedTogether is how many members have their turn at once. With one, six members take a third longer (measured).
	servedTogether = 2
	// maxQueueing bounds the wait, since the heights of the others are claims.
	maxQueueing = 30 * time.Second
)

// queue is a member's wait for the orderers.
type queue struct {
	self      wire.PeerID
	isOrderer func(wire.PeerID) bool // nil: this peer never waits

	since  time.Time // when this peer found itself far behind; zero: it is not
	busyAt time.Time // the same, or when the chain was last proven to grow
	until  time.Time // when the wait ends at the latest; zero: the peer does not wait
}

// SetOrderers names this peer and the orderers.
func (e *Engine) SetOrderers(self wire.PeerID, isOrderer func(wire.PeerID) bool) {
	e.queue.self, e.queue.isOrderer = self, isOrderer
}

// update decides whether this member must wait before it requests blocks from orderers. Best is the greatest height of its neighbours.
func (q *queue) update(now time.Time, peers peerList, tip, best uint64) {
	q.until = time.Time{}
	isFarBehind := func(height uint64) bool { return height+Gap < best }
	if !isFarBehind(tip) || q.isOrderer == nil || q.isOrderer(q.self) {
		q.since = time.Time{}
		return
	}
	if q.since.IsZero() {
		q.since, q.busyAt = now, now
	}

	before := 0
	for _, n := range peers {
		if isFarBehind(n.tip) && n.id < q.self {
			before++
		}
	}

	end := deadline.Earliest(q.since.Add(maxQueueing), q.busyAt.Add(gapTimeout))
	if before >= servedTogether && now.Before(end) {
		q.until = end
	}
}

// filter removes the neighbours from a list for which this peer has to wait.
func (q *queue) filter(list []*neighbour) []*neighbour {
	if q.until.IsZero() {
		return list
	}
	return slices.DeleteFunc(list, func(n *neighbour) bool { return q.isOrderer(n.id) })
}
