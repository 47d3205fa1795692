package catchup

import (
	"cmp"
	"slices"
	"time"

	"grapevine/dissemination/effect"
	"grapevine/p2p/wire"
)

// This file keeps what the neighbours claim, how they have answered, and whose turn it is.

// neighbour is the state of an active neighbour.
type neighbour struct {
	id        wire.PeerID
	tip, base uint64   // heights of the neighbour's last and first block
	request   *request // the request that the neighbour has not completely answered; nil: none
	history   *history // nil: it has never been asked, like most neighbours
	nextBytes int      // its part of Engine.otherBytes that belongs to the next block
	snapshots bool     // the neighbour can send chain summaries
	txIDs     bool     // it can send the transaction IDs of blocks
	lacksIDs  bool     // it has answered a request of the current BackfillIDs with nothing
	record    record

	isUnadmitted  bool   // see SetUnadmitted
	publishedBase uint64 // height of the neighbour's first block in its last known member record; zero: unknown
}

// peerList has the neighbours, ascending by ID.
type peerList []*neighbour

// history is how a neighbour has answered.
type history struct {
	penaltyUntil time.Time     // end of the penalty; zero: no penalty
	penalty      time.Duration // length of the last penalty; zero after a valid block
	pages        pages         // of its chain summary, while no further page is requested
	blockAt      time.Time     // when it last sent a valid block
	blockTook    time.Duration // from the request until then
	endedAt      time.Time     // when its last answer ended
}

// past returns a copy of the neighbour's history.
func (n *neighbour) past() history {
	if n.history == nil {
		return history{}
	}
	return *n.history
}

// note returns the neighbour's history for a change.
func (n *neighbour) note() *history {
	if n.history == nil {
		n.history = &history{}
	}
	return n.history
}

// answersLate reports whether a late answer from the neighbour is expected.
func (n *neighbour) answersLate() bool { return n.request != nil && n.request.late }

// answers reports whether the neighbour has neither a penalty nor a late answer.
func (n *neighbour) answers() bool { return n.past().penaltyUntil.IsZero() && !n.answersLate() }

// penalize starts a penalty, twice as long as the last one, and at least as long as least.
func (n *neighbour) penalize(now time.Time, least time.Duration) {
	h := n.note()
	h.penalty = min(max(2*h.penalty, least), maxPenalty)
	h.penaltyUntil = now.Add(h.penalty)
}

// canBeAsked reports whether the neighbour has neither a request nor a penalty.
func (n *neighbour) canBeAsked() bool { return n.request == nil && n.past().penaltyUntil.IsZero() }

// PeerUp adds a neighbour that has the blocks from base to tip.
func (e *Engine) PeerUp(now time.Time, p wire.PeerID, tip, base uint64) {
	i, found := e.peers.find(p)
	if found {
		return
	}

	// A new connection clears neither a penalty nor the neighbour's place in the turns.
	n := &neighbour{id: p, tip: tip, base: base}
	if h := e.former(p).history; h != nil {
		n.history = &history{penalty: h.penalty, penaltyUntil: h.penaltyUntil, endedAt: h.endedAt}
	}

	e.peers = slices.Insert(e.peers, i, n)
	e.step(now)
}

// PeerDown removes a neighbour.
func (e *Engine) PeerDown(now time.Time, p wire.PeerID) {
	i, found := e.peers.find(p)
	if !found {
		return
	}

	if r := e.peers[i].request; r != nil {
		e.effects.Add(effect.Discard{Peer: p, RequestID: r.id})
		e.endTurn(p, false)
	}

	e.left = lastOf(e.left, wire.UsualNeighbours)
	e.left = slices.DeleteFunc(e.left, func(n *neighbour) bool { return n.id == p })
	e.left = append(e.left, e.peers[i])

	e.peers = slices.Delete(e.peers, i, i+1)
	e.step(now)
}

// PeerTip records the height of a neighbour's chain.
func (e *Engine) PeerTip(now time.Time, p wire.PeerID, tip uint64) {
	if n := e.peers.get(p); n != nil && tip > n.tip {
		n.tip = tip
		e.step(now)
	}
}

// PeerBase records the height of a neighbour's first block, as the neighbour has published it in its member record. A record can be
// older than the last answer, so that only changes count.
func (e *Engine) PeerBase(now time.Time, p wire.PeerID, base uint64) {
	if n := e.peers.get(p); n != nil && base > 0 && base != n.publishedBase {
		n.publishedBase, n.base = base, base
		e.step(now)
	}
}

// prefers reports whether a neighbour is preferred.
func (e *Engine) prefers(n *neighbour) bool { return e.preferred != nil && e.preferred(n.id) }

// find returns the index of a neighbour, or the index at which to insert it.
func (l peerList) find(p wire.PeerID) (i int, found bool) {
	return slices.BinarySearchFunc(l, p, func(n *neighbour, p wire.PeerID) int { return cmp.Compare(n.id, p) })
}

// get returns a neighbour, or nil.
func (l peerList) get(p wire.PeerID) *neighbour {
	if i, found := l.find(p); found {
		return l[i]
	}
	return nil
}

// former returns the state of a neighbour at the end of its last connection, or the zero state. A new connection does not clear its record.
func (e *Engine) former(p wire.PeerID) *neighbour {
	if i := slices.IndexFunc(e.left, func(n *neighbour) bool { return n.id == p }); i >= 0 {
		return e.left[i]
	}
	return &neighbour{}
}

// askable returns the neighbours that can be asked: preferred ones, then others, and then those that have left a request unfinished or sent
// a chain summary, which may be of no use. Within each group they take turns, also on a new connection. No answer earns a better place.
func (e *Engine) askable() (order []*neighbour) {
	for _, i := range e.rng.Perm(len(e.peers)) {
		if n := e.peers[i]; n.canBeAsked() {
			order = append(order, n)
		}
	}

	rank := func(n *neighbour) int {
		switch i := slices.Index(e.unfinished, n.id); {
		case i >= 0:
			return 2 + i
		case !e.prefers(n):
			return 1
		}
		return 0
	}
	slices.SortStableFunc(order, func(a, b *neighbour) int {
		return cmp.Or(rank(a)-rank(b), a.past().endedAt.Compare(b.past().endedAt))
	})
	return order
}

// endTurn records whether a neighbour has finished a request. The list is short, so that strangers cannot keep a preferred neighbour last.
func (e *Engine) endTurn(p wire.PeerID, isFinished bool) {
	e.unfinished = slices.DeleteFunc(e.unfinished, func(q wire.PeerID) bool { return q == p })
	if !isFinished {
		e.unfinished = append(lastOf(e.unfinished, maxRequests-1), p)
	}
}

// lastOf returns at most the last n elements of a list.
func lastOf[T any](list []T, n int) []T { return list[max(len(list)-n, 0):] }
