package mempool

import (
	"fmt"
	"time"

	"grapevine/block"
	"grapevine/internal/dissemination/txorder"
)

// This file keeps each sender's transactions in the order in which their origin has accepted them: see package txorder.
// A transaction names its predecessor only between peers. In the pool, its entry does.

// markOwn records that an available entry is from this node's clients, and follows their earlier ones of its sender. A
// duplicate that a neighbour has delivered before those keeps its place in the pool, and follows nothing.
func (e *entry) markOwn() {
	e.predecessor = block.ID{} // a neighbour's claim must not delay the origin's own copies

	own := &e.sender.own
	isNewest := own.last == nil || own.last.number < e.number
	if isNewest && e.tx.Kind == block.KindPayload {
		own.append(e)
	}
}

// isOwn reports whether one of this node's clients has submitted the transaction.
func (e *entry) isOwn() bool { return e.local || e.isSubmitted || e.isPending }

// outgoing returns an entry's transaction as it is sent to other peers: with its predecessor, if that is still pending.
func (s *txTable) outgoing(e *entry) *block.Tx {
	if previous := e.sender.own.previous(e); previous != nil {
		return e.tx.WithPredecessor(previous.tx.ID())
	}
	if _, isPending := s.get(e.predecessor); isPending {
		return e.tx.WithPredecessor(e.predecessor)
	}

	// The named one may have expired, while an earlier one is still pending.
	if previous := e.sender.available.previous(e); previous != nil && e.predecessor != (block.ID{}) {
		return e.tx.WithPredecessor(previous.tx.ID())
	}
	return e.tx
}

// isAvailableOrRecent reports whether nothing has to wait for a transaction any more. The caller must hold mu.
func (p *Pool) isAvailableOrRecent(id block.ID) bool {
	_, isAvailable := p.table.get(id)
	return isAvailable || p.recent.has(id)
}

// letWait keeps a neighbour's transaction until its predecessor arrives. The caller must hold mu.
func (p *Pool) letWait(t *block.Tx, b Batch) Verdict {
	source := b.From
	if b.SecondHand {
		source = commonSource
	}
	b.Txs = nil // they would keep their whole message in memory

	wasWaiting := p.waiting.Has(t.ID())
	switch {
	case !p.waiting.Add(t.Clone(), source, b):
		return refused(fmt.Errorf("transaction %s: %w: too many transactions wait for their predecessors", t.ID().Short(), ErrFull))
	case wasWaiting:
		return Verdict{Status: Duplicate}
	}
	return Verdict{Status: Accepted}
}

// releaseSuccessors adds the transactions that have waited for one which is now available or committed. The caller must
// hold mu.
func (p *Pool) releaseSuccessors(now time.Time, id block.ID) {
	p.waiting.Release(id, func(c *txorder.Copy[Batch]) bool {
		from := p.table.sourceFor(c.Arrival.From, c.Arrival.SecondHand)
		isNew := p.known(c.Tx.ID()).Status == undecided
		if isNew && p.table.admit(c.Tx, from) == nil {
			p.addOffered(now, c.Tx, from, c.Arrival)
		}
		return p.isAvailableOrRecent(c.Tx.ID())
	})
}

// releaseAfterOldBlocks ends the wait of those among some transactions whose predecessors the ledger has. The pool
// itself knows only the recent blocks, and after a start none.
func (p *Pool) releaseAfterOldBlocks(now time.Time, txs []*block.Tx) {
	for _, id := range p.missingPredecessors(txs) {
		if isCommitted, _ := p.cfg.Committed(id); isCommitted { // after an error, the origin's retry ends the wait
			p.mu.Lock()
			p.releaseSuccessors(now, id)
			p.mu.Unlock()
		}
	}
}

// missingPredecessors returns the predecessors for which some transactions wait, unless they wait themselves.
func (p *Pool) missingPredecessors(txs []*block.Tx) (ids []block.ID) {
	p.mu.Lock()
	defer p.mu.Unlock()

	for _, t := range txs {
		if p.waiting.Has(t.ID()) && !p.waiting.Has(t.Predecessor()) {
			ids = append(ids, t.Predecessor())
		}
	}
	return ids
}

// Waiting returns the number of transactions that wait for their predecessors.
func (p *Pool) Waiting() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.waiting.Len()
}

// ownTxs returns a form of each available transaction of this node's clients, in order of arrival.
func ownTxs(p *Pool, form func(*entry) *block.Tx) (txs []*block.Tx) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for e := range p.table.allAvailable() {
		if e.isOwn() {
			txs = append(txs, form(e))
		}
	}
	return txs
}

// outgoingTx implements Pool.Outgoing.
func outgoingTx(p *Pool, t *block.Tx) *block.Tx {
	p.mu.Lock()
	defer p.mu.Unlock()
	if e, isPending := p.table.get(t.ID()); isPending {
		return p.table.outgoing(e)
	}
	return t
}
