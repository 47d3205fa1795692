package mempool

import (
	"cmp"
	"errors"
	"fmt"
	"runtime"
	"time"

	"grapevine/block"
)

// Offer adds transactions from gossip, and returns a verdict for each. The caller must have done the stateless validation,
// signatures included.
func (p *Pool) Offer(now time.Time, txs []*block.Tx) []Verdict {
	return p.OfferUnchecked(now, "", txs, func(list []*block.Tx) []error { return make([]error, len(list)) })
}

// OfferUnchecked is like Offer, for transactions of a neighbour that are not validated yet. It calls check for the
// transactions that are neither in the pool nor in the ledger, so that duplicates need no validation. check must return one
// error per transaction, in the same order, or nil for a valid transaction.
func (p *Pool) OfferUnchecked(now time.Time, from string, txs []*block.Tx, check func([]*block.Tx) []error) []Verdict {
	return p.OfferBatches(now, []Batch{{From: from, Txs: txs}}, check)[0]
}

// Batch has transactions that a neighbour has sent.
type Batch struct {
	From string // the neighbour
	Txs  []*block.Tx
	// Broadcast means that the neighbour has sent them directly to all its neighbours: see Pool.WasBroadcast.
	Broadcast bool
	// Routed means that the neighbour sends them towards the orderers, perhaps for other members.
	Routed bool
	// SecondHand means that the neighbour passes on transactions of other members, beyond their fair share or without regard to it.
	// Such transactions of all neighbours have one share of the pool together.
	SecondHand bool
}

// OfferBatches is like OfferUnchecked, for the transactions of several neighbours. It calls check once for all of them, since many
// signatures are verified faster together. It returns the verdicts by batch.
func (p *Pool) OfferBatches(now time.Time, batches []Batch, check func([]*block.Tx) []error) [][]Verdict {
	var txs []*block.Tx
	for _, b := range batches {
		txs = append(txs, b.Txs...)
	}
	verdicts, unknown, _ := p.checkCommitted(txs)
	var unverified []*block.Tx
	var indices []int // for each transaction in unverified, its index in txs
	for _, i := range unknown {
		if verdicts[i].Status == 0 {
			unverified, indices = append(unverified, txs[i]), append(indices, i)
		}
	}
	if len(unverified) > 0 {
		for i, err := range check(unverified) {
			if err != nil {
				verdicts[indices[i]] = refused(err)
			}
		}
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	byBatch := make([][]Verdict, len(batches))
	for k, b := range batches {
		byBatch[k], verdicts = verdicts[:len(b.Txs):len(b.Txs)], verdicts[len(b.Txs):]
		for i, t := range b.Txs {
			v := &byBatch[k][i]
			if v.Status == 0 {
				*v = p.offer(now, t, b)
			}
			p.countVerdict(*v)
		}
	}
	return byBatch
}

// offer returns the verdict for a valid transaction that was not in the ledger, and adds it if it is accepted. The caller
// must hold mu.
func (p *Pool) offer(now time.Time, t *block.Tx, b Batch) Verdict {
	from := p.table.sourceFor(b.From, b.SecondHand)
	if v := p.known(t.ID()); v.Status != 0 {
		if v.Status == Duplicate {
			p.table.adopt(p.table.entries[t.ID()], from, b.Routed)
		}
		return v
	}
	if err := p.table.admit(t, from); err != nil {
		if errors.Is(err, ErrFull) {
			p.wanted.add(t.ID())
		}
		return refused(err)
	}
	e := p.table.add(t.Clone(), now, from)
	e.isBroadcast, e.isRouted = b.Broadcast, b.Routed
	p.makeAvailable(e)
	return Verdict{Status: Accepted}
}

// Submit adds transactions of this node's clients, and returns a verdict for each. The caller must have done the stateless
// validation, signatures included. Accepted and Duplicate are acknowledgements: when Submit returns, these transactions are
// durable in the journal, and they stay available until they are committed or expired. Concurrent calls share a sync.
//
// If the journal or the ledger has failed, Submit also returns an error, and refuses the affected transactions with the same
// error. After a failure of the journal, it refuses all further transactions until RetryJournal has begun a new segment.
func (p *Pool) Submit(now time.Time, txs []*block.Tx) ([]Verdict, error) {
	return p.SubmitAndSend(now, txs, false, func([]*block.Tx) {})
}

// SubmitAndSend is like Submit, and calls send with the transactions that it acknowledges for the first time. That includes a duplicate
// that a neighbour has delivered, since nobody may have passed it on. If early is set and the journal is not known to have failed,
// it makes them available and calls send before the journal is synced, so that they travel to the orderer during the sync. Their verdict is
// then Accepted even if a block includes them meanwhile. If the sync fails, they are not acknowledged, but stay in the pool like those of Offer.
func (p *Pool) SubmitAndSend(now time.Time, txs []*block.Tx, early bool, send func([]*block.Tx)) ([]Verdict, error) {
	verdicts, _, err := p.checkCommitted(txs)
	isEarly := early && p.Failed() == nil
	pending, t := p.reserve(now, txs, verdicts, isEarly)
	sendAccepted := func() {
		var accepted []*block.Tx
		for _, v := range pending {
			if status := verdicts[v.index].Status; v.isFirst && (status == Accepted || status == Duplicate) {
				accepted = append(accepted, txs[v.index])
			}
		}
		if len(accepted) > 0 {
			send(accepted)
		}
	}
	if isEarly {
		sendAccepted()
		runtime.Gosched() // the goroutines that send go first: a thread keeps its queue of goroutines for a while when it syncs
	} else {
		defer sendAccepted()
	}
	if t.batch != nil {
		p.journal.commit(t)
	}
	for _, v := range pending { // some transactions may be in the batch of an earlier call
		if v.batch == nil {
			continue // there is no journal
		}
		<-v.batch.done
		if v.batch.err != nil {
			err = v.batch.err
		}
	}
	p.finishVerdicts(pending, verdicts)
	return verdicts, err
}

// checkCommitted returns the verdicts for committed transactions, and zero verdicts for the others. If the ledger fails, it
// refuses the affected transactions and returns the last error. It does not hold mu while it reads the ledger. If a block is
// committed meanwhile, the caller finds the block's transactions in p.recent. Unknown is the result of notInPool.
func (p *Pool) checkCommitted(txs []*block.Tx) (verdicts []Verdict, unknown []int, ledgerErr error) {
	verdicts = make([]Verdict, len(txs))
	unknown = p.notInPool(txs, verdicts)
	for _, i := range unknown {
		committed, err := p.cfg.TxCommitted(txs[i])
		switch {
		case err != nil:
			ledgerErr = fmt.Errorf("looking up transaction %s in the ledger: %w", txs[i].ID().Short(), err)
			verdicts[i] = refused(ledgerErr)
		case committed:
			verdicts[i].Status = Committed
		}
	}
	return verdicts, unknown, ledgerErr
}

// notInPool returns the indices of the transactions that are neither in the pool nor recently committed. It sets the verdicts
// on recently committed transactions.
func (p *Pool) notInPool(txs []*block.Tx, verdicts []Verdict) []int {
	p.mu.Lock()
	defer p.mu.Unlock()
	indices := make([]int, 0, len(txs))
	for i, t := range txs {
		switch {
		case p.recent.has(t.ID()):
			verdicts[i].Status = Committed
		case p.table.entries[t.ID()] == nil:
			indices = append(indices, i)
		}
	}
	return indices
}

// known returns the verdict for a transaction that is in the pool or was committed recently, and the zero verdict for any
// other. The caller must hold mu.
func (p *Pool) known(id block.ID) Verdict {
	switch {
	case p.table.entries[id] != nil:
		return Verdict{Status: Duplicate}
	case p.recent.has(id):
		return Verdict{Status: Committed}
	}
	return Verdict{}
}

// pendingVerdict is a verdict that depends on a journal write. The write may be that of an earlier call of Submit.
type pendingVerdict struct {
	index   int    // index of the transaction in the call of Submit
	entry   *entry // the transaction's entry
	batch   *batch // the batch of the journal write; nil: there is no journal
	isEarly bool   // the entry was made available before the write
	isFirst bool   // no other verdict waits for the entry
}

// reserve adds entries for the transactions without a verdict, and sets their verdicts. It adds transactions that are not in
// the journal yet to the next batch. It returns the verdicts that are valid only if a journal write succeeds as pending. If
// early is set, the new entries are available at once.
func (p *Pool) reserve(now time.Time, txs []*block.Tx, verdicts []Verdict, early bool) ([]pendingVerdict, ticket) {
	p.mu.Lock()
	defer p.mu.Unlock()
	var pending []pendingVerdict
	var fresh []*entry // the entries without a journal write
	for i, t := range txs {
		if verdicts[i].Status != 0 {
			continue
		}
		verdicts[i] = p.known(t.ID())
		e := p.table.entries[t.ID()]
		if verdicts[i].Status == 0 {
			if err := p.table.admit(t, ""); err != nil {
				verdicts[i] = refused(err)
				continue
			}
			e = p.table.add(t.Clone(), now, "")
			verdicts[i].Status, e.isSubmitted = Accepted, true
		}
		if verdicts[i].Status == Duplicate {
			p.table.adopt(e, "", false)
		}
		isEarly := early && verdicts[i].Status == Accepted
		if isEarly {
			p.makeAvailable(e)
		}
		if e == nil || e.local {
			continue // recently committed, or already acknowledged
		}
		pending = append(pending, pendingVerdict{index: i, entry: e, isEarly: isEarly, isFirst: !e.isPending}) // the batch is set below
		if e.isPending = true; e.batch == nil && p.journal != nil {
			e.batch = joining // txs may repeat the transaction, and a second record would never be freed
			fresh = append(fresh, e)
		}
	}
	joined := p.addToBatch(fresh)
	for i := range pending {
		pending[i].batch = pending[i].entry.batch
	}
	return pending, joined
}

// joining is the batch of an entry until addToBatch sets the real one, which happens before mu is released.
var joining = new(batch)

// addToBatch adds entries to the journal's next batch. The caller must hold mu.
func (p *Pool) addToBatch(fresh []*entry) ticket {
	if len(fresh) == 0 {
		return ticket{}
	}
	joined := p.journal.join(fresh)
	for _, e := range fresh {
		e.batch = joined.batch
	}
	return joined
}

// finishVerdicts updates the pending verdicts after the journal writes. Entries whose write has succeeded become available,
// and entries whose write has failed are removed. If an entry was removed during its write, the verdict is the reason for the
// removal, unless the entry was available before the write.
func (p *Pool) finishVerdicts(pending []pendingVerdict, verdicts []Verdict) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, v := range pending {
		if v.entry.batch == v.batch { // no other call of Submit has handled the result yet
			p.finishWrite(v.entry, v.batch)
		}
		switch {
		case v.entry.isRemoved() && !v.isEarly:
			verdicts[v.index] = v.entry.removed
		case v.batch != nil && v.batch.err != nil:
			verdicts[v.index] = refused(v.batch.err)
		}
	}
	for _, v := range verdicts {
		p.countVerdict(v)
	}
}

// finishWrite updates an entry after its journal write. The caller must hold mu.
func (p *Pool) finishWrite(e *entry, b *batch) {
	e.batch, e.isPending = nil, false
	if b != nil && b.err != nil {
		if !e.isAvailable() && !e.isRemoved() { // an available entry may be in other pools, and so stays in this one
			p.table.remove(e)
		}
		return
	}
	if b != nil && e.segment == nil { // otherwise restartJournal has already written the entry to a later segment
		e.segment = b.segment
		if !e.needsRecord() { // recordRemoval had no segment in which to free the record
			p.addFreed(e.segment, e)
		}
	}
	if !e.isRemoved() && !e.isAvailable() {
		if err := cmp.Or(p.table.checkExpired(e.tx), p.table.checkWriter(e.tx)); err != nil {
			p.table.remove(e)
			p.recordRemoval(e, refused(err))
		}
	}
	if !e.local && !e.isRemoved() {
		p.local.Pending += e.tx.Size()
	} else if !e.local && e.isSubmitted && e.removed.Status == Committed {
		p.local.Committed += uint64(e.tx.Size())
	}
	e.local = true
	if !e.isRemoved() && !e.isAvailable() {
		p.makeAvailable(e)
	}
}

// makeAvailable makes an entry available, and notifies the callers of Changed. The caller must hold mu.
func (p *Pool) makeAvailable(e *entry) {
	p.table.makeAvailable(e)
	p.wanted.remove(e.tx.ID())
	p.writers.dropped.remove(e.tx.ID())
	delete(p.limits.dropped, e.tx.ID())
	p.notify()
}

// countVerdict updates the counters. The caller must hold mu.
func (p *Pool) countVerdict(v Verdict) {
	switch v.Status {
	case Accepted:
		p.stats.Accepted++
	case Refused:
		p.stats.Refused++
	}
}
