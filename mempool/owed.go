package mempool

import (
	"slices"
	"time"

	"grapevine/block"
)

// Orderers replace a leader that leaves out their oldest transaction. So a block owes a place to the oldest transaction of this pool,
// and to those that other orderers have named as theirs.

// owedTx is a transaction to which a block owes a place.
type owedTx struct {
	tx    *block.Tx
	since time.Time
	to    string // the orderer that has named it; empty: it is the oldest of this pool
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
	p.owed.named = append(others, owedTx{t, now, from})
}

// selectOwed returns the round-robin's selection if that has all owed transactions, and otherwise one that begins with them. S is an empty
// selection. The caller must hold mu.
func (p *Pool) selectOwed(s selection) []*block.Tx {
	owed, fair := p.owedIn(&s), s
	fair.fill(&p.table.ring)
	isMissing := func(t *block.Tx) bool { return !hasTx(fair.txs, t) }
	if p.owed.firstAt != 0 && p.owed.firstAt+1 == s.height || !slices.ContainsFunc(owed, isMissing) {
		return fair.txs
	}
	for _, t := range owed {
		if s.fits(t.Size()) && !hasTx(s.txs, t) {
			s.add(t)
		}
	}
	s.owed, p.owed.firstAt = s.txs, s.height
	return s.fill(&p.table.ring)
}

// owedIn returns the owed transactions for a selection, oldest first. If the pool has an earlier transaction of the same sender, that one takes the
// place. The caller must hold mu.
func (p *Pool) owedIn(s *selection) (txs []*block.Tx) {
	p.owed.named = slices.DeleteFunc(p.owed.named, func(o owedTx) bool { return p.recent.has(o.tx.ID()) || !s.isValid(o.tx) })
	list := slices.Clone(p.owed.named)
	if e := p.oldest(s.isValid); e != nil && s.maxCount > 1 { // in blocks of one, the round-robin makes each transaction the first
		list = append(list, owedTx{tx: e.tx, since: e.receivedAt})
	}
	slices.SortStableFunc(list, func(a, b owedTx) int { return a.since.Compare(b.since) })
	for _, o := range list {
		var first *entry
		if snd := p.table.senders[o.tx.Sender]; snd != nil {
			first = s.firstValid(snd.available.first)
		}
		if first == nil || o.to != "" && first.tx.ID() == o.tx.ID() {
			txs = append(txs, o.tx)
		} else if s.isSettled(first) {
			txs = append(txs, first.tx)
		}
	}
	return txs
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
