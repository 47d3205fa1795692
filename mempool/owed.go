package mempool

import (
	"cmp"
	"iter"
	"math"
	"slices"
	"time"

	"grapevine/block"
)

// Orderers replace a leader that leaves out a transaction which they have handed to it. So a block owes a place to those that other
// orderers have named, and then to the oldest transaction of this pool.

// giveWay is how long a named transaction leaves its place to earlier ones of its sender. It cannot wait for all of them: a sender
// could then have a correct leader replaced, by giving it a backlog that the other orderers lack.
const giveWay = 250 * time.Millisecond

// owedTx is a transaction to which a block owes a place.
type owedTx struct {
	tx        *block.Tx
	since     time.Time
	to        string // the orderer that has named it; empty: it is the oldest of this pool
	isOverdue bool   // a block has left it out after giveWay
}

// owedTxs is what the pool remembers about owed transactions.
type owedTxs struct {
	named []owedTx // at most one for each orderer, in order of arrival
	// firstAt is the last height at which owed transactions have displaced others. The next block is left to the round-robin, since a
	// member with a backlog of large transactions would otherwise have all blocks for itself.
	firstAt uint64
}

// Owe makes Select include a verified transaction, even if the pool has no room for it. The caller must ensure that the
// neighbour from which it comes is an orderer. The transaction replaces the last one of that orderer.
func (p *Pool) Owe(now time.Time, from string, t *block.Tx) {
	p.mu.Lock()
	defer p.mu.Unlock()
	others := slices.DeleteFunc(p.owed.named, func(o owedTx) bool { return o.to == from })
	p.owed.named = append(others, owedTx{tx: t, since: now, to: from})
	p.updateOwed(now)
}

// updateOwed drops the named transactions that are committed, while the pool still remembers that, and notes which are overdue. The
// caller must hold mu.
func (p *Pool) updateOwed(now time.Time) {
	p.owed.named = slices.DeleteFunc(p.owed.named, func(o owedTx) bool { return p.recent.has(o.tx.ID()) })
	for i, o := range p.owed.named {
		p.owed.named[i].isOverdue = now.Sub(o.since) >= giveWay
	}
}

// selectOwed returns the round-robin's selection if that has all owed transactions, and otherwise one that begins with them. S is an empty
// selection. The caller must hold mu.
func (p *Pool) selectOwed(s selection) []*block.Tx {
	owed, fair := p.owedIn(&s), s
	fair.fill(&p.table.ring)
	isMissing := func(o owedTx) bool { return !hasTx(fair.txs, o.tx) }
	if p.owed.firstAt != 0 && p.owed.firstAt+1 == s.height || !slices.ContainsFunc(owed, isMissing) {
		return fair.txs
	}
	s.owed, p.owed.firstAt = map[block.ID]bool{}, s.height
	take := func(t *block.Tx) bool {
		if !s.owed[t.ID()] && s.fits(t.Size()) {
			s.owed[t.ID()] = true
			s.add(t)
		}
		return s.owed[t.ID()]
	}
	var placed []owedTx
	for _, o := range owed {
		if take(o.tx) {
			placed = append(placed, o)
		}
	}
	for _, o := range placed { // earlier transactions of the sender precede it, as far as they fit
		for e := range p.earlierThan(&s, o) {
			if !take(e.tx) {
				break
			}
			placed = append(placed, owedTx{tx: e.tx, since: e.receivedAt})
		}
	}
	s.txs = p.inOrderOfArrival(placed)
	return s.fill(&p.table.ring)
}

// inOrderOfArrival returns transactions without repetitions, first those of the pool. The caller must hold mu.
func (p *Pool) inOrderOfArrival(list []owedTx) (txs []*block.Tx) {
	number := func(o owedTx) uint64 {
		if e, ok := p.table.get(o.tx.ID()); ok {
			return e.number
		}
		return math.MaxUint64
	}
	slices.SortStableFunc(list, func(a, b owedTx) int { return cmp.Compare(number(a), number(b)) })
	seen := map[block.ID]bool{}
	for _, o := range list {
		if !seen[o.tx.ID()] {
			seen[o.tx.ID()], txs = true, append(txs, o.tx)
		}
	}
	return txs
}

// owedIn returns the owed transactions for a selection, in the order of their claims. Until one is overdue, an earlier transaction of its
// sender takes its place. The caller must hold mu.
func (p *Pool) owedIn(s *selection) (list []owedTx) {
	p.owed.named = slices.DeleteFunc(p.owed.named, func(o owedTx) bool { return !s.isValid(o.tx) })
	for _, o := range p.owed.named {
		isSettled := true
		for e := range p.earlierThan(s, o) {
			if !o.isOverdue {
				o.tx, isSettled = e.tx, s.isSettled(e)
			}
			break
		}
		if isSettled {
			list = append(list, o)
		}
	}
	// In blocks of one, the round-robin makes each transaction the first.
	if e := p.oldest(s.isValid); e != nil && s.maxCount > 1 && s.isSettled(e) {
		list = append(list, owedTx{tx: e.tx, since: e.receivedAt})
	}
	return list
}

// earlierThan returns the valid entries of a sender that have arrived before an owed transaction. The caller must hold mu.
func (p *Pool) earlierThan(s *selection, o owedTx) iter.Seq[*entry] {
	return func(yield func(*entry) bool) {
		snd := p.table.senders[o.tx.Sender]
		if snd == nil {
			return
		}
		for e := s.firstValid(snd.available.first); e != nil; e = s.firstValid(snd.available.next(e)) {
			if e.tx.ID() == o.tx.ID() || e.receivedAt.After(o.since) || !yield(e) {
				return
			}
		}
	}
}

// oldest returns the oldest available entry whose transaction matches, or nil. The caller must hold mu.
func (p *Pool) oldest(matches func(*block.Tx) bool) *entry {
	for e := range p.table.allAvailable() {
		if matches(e.tx) {
			return e
		}
	}
	return nil
}

func hasTx(txs []*block.Tx, t *block.Tx) bool {
	return slices.ContainsFunc(txs, func(other *block.Tx) bool { return other.ID() == t.ID() })
}
