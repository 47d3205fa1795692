package catchup

import (
	"slices"
	"time"

	"grapevine/dissemination/deadline"
	"grapevine/dissemination/message"
	"grapevine/p2p/wire"
)

// If many members return together, and each asks all orderers, the ranges crowd the votes and transactions out of every orderer's
// uplink. So while the chain is busy they queue for the orderers, in the order of their IDs. Meanwhile they ask
// other members, such as those that have had their turn.
//
// A neighbour may never catch up, because its link is narrow or it reaches no orderer. So a member
// polls the heights at the head of the queue, and waits only until the head has lost gapTimeout on the chain. It cannot demand a gain:
// while several ranges arrive side by side, only the lowest one raises the height.

const (
	// servedTogether is how many members have their turn at once. A single one leaves the orderers' uplinks idle.
	servedTogether = 2
	// maxQueueing bounds the wait, since the heights of the others are claims.
	maxQueueing = 30 * time.Second
	// pollSpacing is the least time between two polls of the head. Member records are too old for that: they change every 5 s.
	pollSpacing = gapTimeout / 8
)

// queue is a member's wait for the orderers.
type queue struct {
	self      wire.PeerID
	isOrderer func(wire.PeerID) bool // nil: this peer never waits

	since    time.Time // when this peer found itself far behind; zero: it is not
	firstTip uint64    // its height then
	patience time.Time // when the head will have lost gapTimeout on the chain, unless it advances
	hasMoved bool      // the head has advanced during the wait
	until    time.Time // when the wait ends at the latest; zero: the peer does not wait
	last     poll
}

// poll is what a member knew when it asked the head of the queue for its heights.
type poll struct {
	at     time.Time
	proven uint64                 // the height of the chain
	tips   map[wire.PeerID]uint64 // of the head
}

// SetOrderers names this peer and the orderers.
func (e *Engine) SetOrderers(self wire.PeerID, isOrderer func(wire.PeerID) bool) {
	e.queue.self, e.queue.isOrderer = self, isOrderer
}

// update decides whether the engine's member must wait before it requests blocks from orderers. Best is the greatest height of its neighbours.
func (q *queue) update(now time.Time, e *Engine, best uint64) {
	q.until = time.Time{}
	if !isFarBelow(e.tip, best) || q.isOrderer == nil || q.isOrderer(q.self) {
		q.since, q.last = time.Time{}, poll{}
		return
	}
	if q.since.IsZero() {
		q.since, q.firstTip = now, e.tip
	}

	head := q.head(e.peers, best)
	limit := q.since.Add(maxQueueing)
	if len(head) < servedTogether || !now.Before(limit) {
		q.last = poll{}
		return
	}

	q.hasMoved = q.hasMoved || q.last.advance(e.peers) > 0
	switch {
	case q.last.at.IsZero():
		q.patience, q.hasMoved = now.Add(gapTimeout), false
		q.pollHead(now, e, head)
	case e.proven > q.last.proven && now.Sub(q.last.at) >= pollSpacing:
		extended := q.patience.Add(q.last.madeGood(now, e.peers, e.proven))
		q.patience = deadline.Earliest(extended, now.Add(gapTimeout))
		q.pollHead(now, e, head)
	}

	headStallsAt := q.endOfWait()
	if end := deadline.Earliest(headStallsAt, limit); now.Before(end) {
		q.until = end
	}
}

// endOfWait returns when the wait ends if there is no further poll. Only new blocks cause polls, and a short standstill, such as a change of
// the leader, must not release a queue that moves.
func (q *queue) endOfWait() time.Time {
	if q.hasMoved && q.last.at.Before(q.patience) {
		return q.last.at.Add(gapTimeout)
	}
	return q.patience
}

func isFarBelow(height, other uint64) bool { return height+Gap < other }

// head returns the neighbours that have their turn before this peer. One that is far below firstTip has not returned together with it.
func (q *queue) head(peers peerList, best uint64) (head []*neighbour) {
	for _, n := range peers {
		isBefore := n.id < q.self && isFarBelow(n.tip, best) && !isFarBelow(n.tip, q.firstTip)
		if isBefore && len(head) < servedTogether {
			head = append(head, n)
		}
	}
	return head
}

// pollHead asks the head of the queue for its heights. A neighbour answers a Pull for an empty range with a Tip.
func (q *queue) pollHead(now time.Time, e *Engine, head []*neighbour) {
	q.last = poll{at: now, proven: e.proven, tips: map[wire.PeerID]uint64{}}
	for _, n := range head {
		q.last.tips[n.id] = n.tip
		e.effects.Send(n.id, &message.Pull{Tip: e.tip, Upto: e.tip})
	}
}

// advance returns the blocks that the fastest neighbour of the head has gained since the poll.
func (p poll) advance(peers peerList) (blocks uint64) {
	for id, tip := range p.tips {
		if n := peers.get(id); n != nil && n.tip > tip {
			blocks = max(blocks, n.tip-tip)
		}
	}
	return blocks
}

// madeGood returns how long the chain takes for the blocks of the advance. The chain must have grown since the poll.
func (p poll) madeGood(now time.Time, peers peerList, proven uint64) time.Duration {
	// A claimed height could overflow a Duration.
	pace := float64(p.advance(peers)) / float64(proven-p.proven)
	return time.Duration(min(pace*float64(now.Sub(p.at)), float64(maxQueueing)))
}

// filter removes the neighbours from a list for which this peer has to wait.
func (q *queue) filter(list []*neighbour) []*neighbour {
	if q.until.IsZero() {
		return list
	}
	return slices.DeleteFunc(list, func(n *neighbour) bool { return q.isOrderer(n.id) })
}
