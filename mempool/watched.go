package mempool

import (
	"time"

	"grapevine/block"
)

// watchTurn is a place in the queue of the sources that wait for Watched.
type watchTurn struct {
	after  uint64 // it follows the entries up to this number
	serial uint64 // orders the turns between which no entry has arrived
}

func (t watchTurn) isBefore(other watchTurn) bool {
	return t.after < other.after || t.after == other.after && t.serial < other.serial
}

// Watched returns the transaction for which an orderer holds the leader to account at a height, and its arrival. It returns nil if
// Select could select none. The result stays the same until that transaction is committed or invalid. The next one is the oldest, except
// that a source waits for its next turn behind all that has arrived before its last one. So one source's backlog hides no other's transaction.
func (p *Pool) Watched(height uint64) (*block.Tx, time.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()
	t := p.table
	if height != t.height+1 {
		return nil, time.Time{}
	}
	s := p.selectionAt(height)
	if e := t.watched; e == nil || !e.isAvailable() || !s.isEligible(e.tx) {
		t.watched = t.takeTurn(&s)
	}
	if t.watched == nil {
		return nil, time.Time{}
	}
	return t.watched.tx, t.watched.receivedAt
}

// takeTurn returns the oldest eligible entry of the source whose turn it is, or an earlier one of the same sender. It returns nil if
// there is none. The order of the round-robin would not do, since the leader's blocks determine it.
func (s *txTable) takeTurn(sel *selection) *entry {
	var next *entry
	var first watchTurn
	seen := map[*source]bool{}
	for e := range s.allAvailable() {
		if len(seen) == len(s.sources) || next != nil && e.number > first.after {
			break
		}
		if seen[e.source] || !sel.isEligible(e.tx) {
			continue
		}
		seen[e.source] = true
		place := watchTurn{after: e.number}
		if place.isBefore(e.source.watched) {
			place = e.source.watched
		}
		if next == nil || place.isBefore(first) {
			next, first = e, place
		}
	}
	if next == nil {
		return nil
	}
	s.turns++
	next.source.watched = watchTurn{s.lastNumber, s.turns}
	e := next.sender.available.first
	for !sel.isEligible(e.tx) && e != next {
		e = e.sender.available.next(e)
	}
	return e
}
