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
	named []owedTx // the last batch of each orderer, in order of their turns
	// firstAt is the last height at which owed transactions, with the oldest, have displaced others. The next block owes only named ones
	// a place, so that the round-robin can begin it with a large transaction.
	firstAt uint64
	// mostAt is the last height at which they have taken more than half of a block. The next block is left to the round-robin, since a
	// member with a backlog of large transactions would otherwise have all blocks for itself.
	mostAt uint64
}

// Owe makes Select include verified transactions, even if the pool has no room for them. The caller must ensure that the
// neighbour from which they come is an orderer. They replace the last ones of that orderer.
func (p *Pool) Owe(now time.Time, from string, txs ...*block.Tx) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.owed.named = slices.DeleteFunc(p.owed.named, func(o owedTx) bool { return o.to == from })
	for _, t := range txs {
		p.owed.named = append(p.owed.named, owedTx{tx: t.WithPredecessor(block.ID{}).Clone(), since: now, to: from})
	}
	p.updateOwed(now)
	p.notify()
}

// Selectable is like Pending, but also counts the transactions of Owe that the pool has refused. Unless by is zero, count and bytes are
// those of PendingBefore.
func (p *Pool) Selectable(by time.Time) (count, bytes int, oldest time.Time) {
	if count, bytes, oldest = p.Pending(); !by.IsZero() {
		count, bytes = p.PendingBefore(by)
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, o := range p.owed.named {
		if e, ok := p.table.get(o.tx.ID()); ok && e.isAvailable() {
			continue
		}
		if oldest.IsZero() || o.since.Before(oldest) {
			oldest = o.since
		}
		if by.IsZero() || !o.since.After(by) {
			count, bytes = count+1, bytes+o.tx.Size()
		}
	}
	return count, bytes, oldest
}

// updateOwed drops the named transactions that are committed, while the pool still remembers that, and notes which are overdue. The
// rest of a batch that has had a turn goes behind the other batches. The caller must hold mu.
func (p *Pool) updateOwed(now time.Time) {
	hadTurn := map[string]bool{}
	for _, o := range p.owed.named {
		hadTurn[o.to] = hadTurn[o.to] || p.recent.has(o.tx.ID())
	}
	var waiting, behind []owedTx
	for _, o := range p.owed.named {
		switch o.isOverdue = now.Sub(o.since) >= giveWay; {
		case p.recent.has(o.tx.ID()):
		case hadTurn[o.to]:
			behind = append(behind, o)
		default:
			waiting = append(waiting, o)
		}
	}
	p.owed.named = append(waiting, behind...)
}

// selectOwed returns the round-robin's selection if that has all owed transactions, and otherwise one that begins with them. S is an empty
// selection. The caller must hold mu.
func (p *Pool) selectOwed(s selection) []*block.Tx {
	owed, fair := p.owedIn(&s), s
	fair.fill(&p.table.ring)
	isParent := func(height uint64) bool { return height != 0 && height+1 == s.height }
	if isParent(p.owed.firstAt) {
		owed = slices.DeleteFunc(owed, func(o owedTx) bool { return o.to == "" })
	}
	if isParent(p.owed.mostAt) && len(fair.txs) > 0 || hasAll(fair.txs, owed) {
		return fair.txs
	}
	if !isParent(p.owed.firstAt) {
		p.owed.firstAt = s.height
	}
	s.owed = map[block.ID]bool{}
	take := func(t *block.Tx) bool {
		if !s.owed[t.ID()] && s.hasRoomFor(t) {
			s.owed[t.ID()] = true
			s.add(t)
		}
		return s.owed[t.ID()]
	}
	var placed []owedTx
	isBlocked := map[block.PublicKey]bool{} // a transaction of the sender has found no room, and later ones must not overtake it
	for _, o := range owed {
		if isBlocked[o.tx.Sender] = isBlocked[o.tx.Sender] || !take(o.tx); !isBlocked[o.tx.Sender] {
			placed = append(placed, o)
		}
	}
	for _, o := range p.lastOfEachSender(placed) { // earlier transactions of the sender precede it, as far as they fit
		for e := range p.earlierThan(&s, o) {
			if !take(e.tx) {
				break
			}
			placed = append(placed, owedTx{tx: e.tx, since: e.receivedAt})
		}
	}
	s.txs = p.inOrderOfArrival(placed)
	if s.isOverHalf() {
		p.owed.mostAt = s.height
	}
	return s.fill(&p.table.ring)
}

// numberOf returns the place of a transaction in the order of arrival. Those that the pool lacks come last. The caller must hold mu.
func (p *Pool) numberOf(o owedTx) uint64 {
	if e, ok := p.table.get(o.tx.ID()); ok {
		return e.number
	}
	return math.MaxUint64
}

// lastOfEachSender returns the transaction of each sender that has arrived last, in the order of the senders. The caller must hold mu.
func (p *Pool) lastOfEachSender(list []owedTx) (last []owedTx) {
	index := map[block.PublicKey]int{}
	for _, o := range list {
		if i, ok := index[o.tx.Sender]; !ok {
			index[o.tx.Sender], last = len(last), append(last, o)
		} else if p.numberOf(o) >= p.numberOf(last[i]) {
			last[i] = o
		}
	}
	return last
}

// inOrderOfArrival returns transactions without repetitions, first those of the pool. The caller must hold mu.
func (p *Pool) inOrderOfArrival(list []owedTx) (txs []*block.Tx) {
	slices.SortStableFunc(list, func(a, b owedTx) int { return cmp.Compare(p.numberOf(a), p.numberOf(b)) })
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

// hasAll reports whether a selection has all owed transactions.
func hasAll(txs []*block.Tx, owed []owedTx) bool {
	missing := map[block.ID]bool{}
	for _, o := range owed {
		missing[o.tx.ID()] = true
	}
	for _, t := range txs {
		delete(missing, t.ID())
	}
	return len(missing) == 0
}
