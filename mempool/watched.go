package mempool

import (
	"time"

	"grapevine/block"
)

// watchTurn is a place in the queue of the sources that wait for Watch.
type watchTurn struct {
	after  uint64 // it follows the entries up to this number
	serial uint64 // orders the turns between which no entry has arrived
}

func (t watchTurn) isBefore(other watchTurn) bool {
	return t.after < other.after || t.after == other.after && t.serial < other.serial
}

// watchedBatch holds the transactions for which an orderer holds the leader to account.
type watchedBatch struct {
	id      block.ID  // of its first transaction
	arrival time.Time // of its oldest one
	entries []*entry  // those at the front are removed when they are committed or invalid
}

// Backlog selects the transactions that are watched together with the first one. The zero value selects none.
type Backlog struct {
	By       time.Time // they have arrived by this time
	MaxCount int       // of the whole batch
	MaxBytes int
	MaxGas   uint64 // zero: no limit
}

// Watch returns the ID and the arrival of the batch for which an orderer holds the leader to account at a height. The arrival is zero if
// Select could select no transaction. The result stays the same until all transactions of the batch are committed or invalid.
//
// The next batch is a change of the rules, if there is one. Otherwise it begins with the oldest transaction,
// except that a source waits for its next turn behind all that has arrived before its
// last one. So one source's backlog hides no other's transaction. The sources fill the batch in turns.
func (p *Pool) Watch(height uint64, backlog Backlog) (id block.ID, arrival time.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()
	t := p.table
	if height != t.height+1 {
		return block.ID{}, time.Time{}
	}
	s, w := p.selectionAt(height), &t.watched
	for len(w.entries) > 0 && !(w.entries[0].isAvailable() && s.isEligible(w.entries[0].tx)) {
		w.entries = w.entries[1:]
	}
	if len(w.entries) == 0 {
		*w = t.nextBatch(s, backlog)
	}
	return w.id, w.arrival
}

// Watched returns the transactions of the last result of Watch that are still pending, with their predecessors.
func (p *Pool) Watched() (txs []*block.Tx) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, e := range p.table.watched.entries {
		if e.isAvailable() {
			txs = append(txs, p.table.outgoing(e))
		}
	}
	return txs
}

// nextBatch returns the next batch to watch. Sel is an empty selection.
func (s *txTable) nextBatch(sel selection, backlog Backlog) watchedBatch {
	for _, e := range s.configs { // a change may remove the leader, whose backlog must not hide it
		if e.tx.Kind == block.KindConfig && e.isAvailable() && sel.isEligible(e.tx) {
			return watchedBatch{e.tx.ID(), e.receivedAt, []*entry{e}}
		}
	}
	first := s.takeTurn(&sel)
	if first == nil {
		return watchedBatch{}
	}
	w := watchedBatch{first.tx.ID(), first.receivedAt, []*entry{first}}
	if first.receivedAt.After(backlog.By) {
		return w
	}
	sel.by, sel.maxCount, sel.preferredBytes, sel.owed = backlog.By, backlog.MaxCount, backlog.MaxBytes, map[block.ID]bool{w.id: true}
	sel.gas.limit = backlog.MaxGas
	sel.add(first.tx)
	for _, t := range sel.fill(&s.ring)[1:] {
		e, _ := s.get(t.ID())
		if w.entries = append(w.entries, e); e.receivedAt.Before(w.arrival) {
			w.arrival = e.receivedAt
		}
	}
	return w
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
