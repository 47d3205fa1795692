package mempool

import (
	"cmp"
	"errors"
	"fmt"
	"runtime"
	"time"

	"grapevine/block"
	"grapevine/internal/dissemination/txorder"
)

// undecided is the status of the zero verdict: the transaction has passed all checks so far.
const undecided = 0

// Offer adds transactions from gossip, and returns a verdict for each. The caller must have done the stateless
// validation, signatures included.
func (p *Pool) Offer(now time.Time, txs []*block.Tx) []Verdict {
	return p.OfferUnchecked(now, "", txs, func(list []*block.Tx) []error { return make([]error, len(list)) })
}

// OfferUnchecked is like Offer, for transactions of a neighbour that are not validated yet. It calls check for the
// transactions that are neither in the pool nor in the ledger, so that duplicates need no validation. check must return
// one error per transaction, in the same order, or nil for a valid transaction.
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
	// SecondHand means that the neighbour passes on transactions of other members, beyond their fair share or without
	// regard to it. Such transactions of all neighbours have one share of the pool together.
	SecondHand bool
}

// OfferBatches is like OfferUnchecked, for the transactions of several neighbours. It calls check once for all of them,
// since many signatures are verified faster together. It returns the verdicts by batch.
func (p *Pool) OfferBatches(now time.Time, batches []Batch, check func([]*block.Tx) []error) [][]Verdict {
	var txs []*block.Tx
	for _, b := range batches {
		txs = append(txs, b.Txs...)
	}

	verdicts := p.offerAll(now, batches, p.checkOffered(txs, check))
	p.releaseAfterOldBlocks(now, txs)
	return verdicts
}

// offerAll decides the verdicts that are still open, and returns them by batch.
func (p *Pool) offerAll(now time.Time, batches []Batch, verdicts []Verdict) [][]Verdict {
	p.mu.Lock()
	defer p.mu.Unlock()

	byBatch := make([][]Verdict, len(batches))
	for k, b := range batches {
		n := len(b.Txs)
		byBatch[k] = verdicts[:n:n]
		verdicts = verdicts[n:]

		for i, t := range b.Txs {
			v := &byBatch[k][i]
			if v.Status == undecided {
				*v = p.offer(now, t, b)
			}
			p.countVerdict(*v)
		}
	}
	return byBatch
}

// checkOffered returns the verdicts on the transactions that are committed, or that check refuses. The others stay
// undecided. It calls check without holding mu.
func (p *Pool) checkOffered(txs []*block.Tx, check func([]*block.Tx) []error) []Verdict {
	verdicts, unknown, _ := p.checkCommitted(txs) // the verdicts have the ledger's errors too

	var unverified []*block.Tx
	var indices []int // for each transaction in unverified, its index in txs
	for _, i := range unknown {
		if verdicts[i].Status == undecided {
			unverified = append(unverified, txs[i])
			indices = append(indices, i)
		}
	}
	if len(unverified) == 0 {
		return verdicts
	}

	for i, err := range check(unverified) {
		if err != nil {
			verdicts[indices[i]] = refused(err)
		}
	}
	return verdicts
}

// offer returns the verdict for a valid transaction that was not in the ledger, and adds it if it is accepted. The
// caller must hold mu.
func (p *Pool) offer(now time.Time, t *block.Tx, b Batch) Verdict {
	from := p.table.sourceFor(b.From, b.SecondHand)
	if v := p.known(t.ID()); v.Status != undecided {
		if v.Status == Duplicate {
			// Whoever has delivered it first must not be able to keep it behind a flood.
			p.table.adopt(p.table.entries[t.ID()], from, b.Routed)
		}
		return v
	}

	if err := p.table.admit(t, from); err != nil {
		if errors.Is(err, ErrFull) {
			p.wanted.add(t.ID()) // only for the deprecated Wanted: reconciliation brings the transaction again
		}
		return refused(err)
	}

	if txorder.MustWait(t, p.isAvailableOrRecent) {
		return p.letWait(t, b)
	}

	p.addOffered(now, t.Clone(), from, b)
	p.releaseSuccessors(now, t.ID())
	return Verdict{Status: Accepted}
}

// addOffered makes an admitted transaction of a batch available. The caller must hold mu.
func (p *Pool) addOffered(now time.Time, t *block.Tx, from string, b Batch) {
	e := p.table.add(t, now, from)
	e.isBroadcast = b.Broadcast
	e.isRouted = b.Routed
	p.makeAvailable(e)
}

// Submit adds transactions of this node's clients, and returns a verdict for each. The caller must have done the
// stateless validation, signatures included. Accepted and Duplicate are acknowledgements: when Submit returns, these
// transactions are durable in the journal, and they stay available until they are committed or expired. Concurrent
// calls share a sync.
//
// If the journal or the ledger has failed, Submit also returns an error, and refuses the affected transactions with the
// same error. After a failure of the journal, it refuses all further transactions until RetryJournal has begun a new
// segment.
func (p *Pool) Submit(now time.Time, txs []*block.Tx) ([]Verdict, error) {
	return p.SubmitAndSend(now, txs, false, func([]*block.Tx) {})
}

// SubmitAndSend is like Submit, and calls send with the transactions that it acknowledges for the first time, and with
// their predecessors. That includes a duplicate that a neighbour has delivered, since nobody may have passed it on.
//
// If early is set and the journal is not known to have failed, it makes them available and calls send before the journal
// is synced, so that they travel to the orderer during the sync. Their verdict is then Accepted even if a block includes them meanwhile.
// If the sync fails, they are not acknowledged, but stay in the pool like those of Offer.
func (p *Pool) SubmitAndSend(now time.Time, txs []*block.Tx, early bool, send func([]*block.Tx)) ([]Verdict, error) {
	verdicts, _, ledgerErr := p.checkCommitted(txs)
	isEarly := early && p.Failed() == nil
	pending, write := p.reserve(now, txs, verdicts, isEarly)

	if isEarly {
		p.sendNew(verdicts, pending, send)
		// The goroutines that send go first: a thread keeps its queue of goroutines for a while when it syncs.
		runtime.Gosched()
	}

	journalErr := p.awaitJournal(write, pending)
	p.finishVerdicts(pending, verdicts)

	if !isEarly {
		p.sendNew(verdicts, pending, send)
	}
	return verdicts, cmp.Or(journalErr, ledgerErr)
}

// sendNew calls send with the transactions that are acknowledged for the first time, if there are any.
func (p *Pool) sendNew(verdicts []Verdict, pending []pendingVerdict, send func([]*block.Tx)) {
	var list []*block.Tx
	p.mu.Lock()
	for _, v := range pending {
		status := verdicts[v.index].Status
		isAcknowledged := status == Accepted || status == Duplicate
		if isAcknowledged && v.isFirst {
			list = append(list, p.table.outgoing(v.entry))
		}
	}
	p.mu.Unlock()

	if len(list) > 0 {
		send(list)
	}
}

// awaitJournal waits for all writes on which the pending verdicts depend, and returns the last error.
func (p *Pool) awaitJournal(write ticket, pending []pendingVerdict) (err error) {
	if write.batch != nil {
		p.journal.commit(write)
	}

	// Some transactions may be in the batch of an earlier call.
	for _, v := range pending {
		if v.batch == nil {
			continue // there is no journal
		}
		<-v.batch.done
		if v.batch.err != nil {
			err = v.batch.err
		}
	}
	return err
}

// checkCommitted returns the verdicts for committed transactions, and zero verdicts for the others. If the ledger
// fails, it refuses the affected transactions and returns the last error. It does not hold mu while it reads the
// ledger. If a block is committed meanwhile, the caller finds the block's transactions in p.recent. Unknown is the
// result of notInPool.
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

// notInPool returns the indices of the transactions that are neither in the pool nor recently committed. It sets the
// verdicts on recently committed transactions.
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

// known returns the verdict for a transaction that is in the pool or was committed recently, and the zero verdict for
// any other. The caller must hold mu.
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

// reserve adds entries for the transactions without a verdict, and sets their verdicts. It adds transactions that are
// not in the journal yet to the next batch. It returns the verdicts that are valid only if a journal write succeeds as
// pending. If early is set, the new entries are available at once.
func (p *Pool) reserve(now time.Time, txs []*block.Tx, verdicts []Verdict, early bool) ([]pendingVerdict, ticket) {
	r := p.disk.newRequest()
	defer p.disk.warnIfFull(r)
	p.mu.Lock()
	defer p.mu.Unlock()
	p.disk.deductClaims(r, p.local)

	var pending []pendingVerdict
	var fresh []*entry // the entries without a journal write
	for i, t := range txs {
		if verdicts[i].Status != undecided {
			continue
		}

		e, verdict := p.addSubmitted(now, t, r)
		verdicts[i] = verdict
		if e == nil || e.local {
			continue // refused, recently committed, or already acknowledged
		}

		isEarly := early && verdict.Status == Accepted
		if isEarly {
			p.makeAvailable(e)
			p.releaseSuccessors(now, t.ID())
		}
		pending = append(pending, pendingVerdict{index: i, entry: e, isEarly: isEarly, isFirst: !e.isPending})
		e.isPending = true

		needsWrite := p.journal != nil && e.batch == nil
		if needsWrite {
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

// addSubmitted finds or adds the entry of a client's transaction. A new entry is not available yet. The entry is nil
// if the transaction is refused or committed. The caller must hold mu.
func (p *Pool) addSubmitted(now time.Time, t *block.Tx, r *request) (*entry, Verdict) {
	const clients = "" // the name of their source

	if e := p.table.entries[t.ID()]; e != nil {
		needsRecord := !e.local && !e.isPending // a neighbour has delivered it
		if needsRecord {
			if err := r.claimDisk(t); err != nil {
				return nil, refused(err)
			}
		}

		p.table.adopt(e, clients, false)
		if e.isAvailable() {
			e.markOwn()
		}
		return e, Verdict{Status: Duplicate}
	}
	if p.recent.has(t.ID()) {
		return nil, Verdict{Status: Committed}
	}
	if err := p.admitInOrder(t, r); err != nil {
		return nil, refused(err)
	}

	e := p.table.add(t.Clone(), now, clients)
	e.isSubmitted = true
	return e, Verdict{Status: Accepted}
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

// finishVerdicts updates the pending verdicts after the journal writes. Entries whose write has succeeded become
// available, and entries whose write has failed are removed. If an entry was removed during its write, the verdict is
// the reason for the removal, unless the entry was available before the write.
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

// finishWrite updates an entry after its journal write. Without a journal, b is nil. The caller must hold mu.
func (p *Pool) finishWrite(e *entry, b *batch) {
	e.batch = nil
	e.isPending = false

	if b != nil && b.err != nil {
		if e.isReserved() { // an available entry may be in other pools, and so stays in this one
			p.table.remove(e)
		}
		return
	}

	// If the entry has a segment, restartJournal has already written it to a later one.
	if b != nil && e.segment == nil {
		e.segment = b.segment
		if !e.needsRecord() { // it was removed during the write, when there was no segment in which to free the record
			p.addFreed(e.segment, e)
		}
	}

	// A block during the write may have made the transaction expire, or removed its writer.
	if e.isReserved() {
		if err := cmp.Or(p.table.checkExpired(e.tx), p.table.checkWriter(e.tx)); err != nil {
			p.table.remove(e)
			p.recordRemoval(e, refused(err))
		}
	}

	// The first acknowledgement counts in LocalBytes, even if the transaction's block was faster than the write.
	if !e.local {
		e.local = true
		switch {
		case !e.isRemoved():
			p.local.Pending += e.tx.Size()
		case e.isSubmitted && e.removed.Status == Committed:
			p.local.Committed += uint64(e.tx.Size())
		}
	}

	if e.isReserved() {
		p.makeAvailable(e)
		p.releaseSuccessors(e.receivedAt, e.tx.ID())
	}
}

// isReserved reports whether the entry has its place in the pool, but is not available yet.
func (e *entry) isReserved() bool { return !e.isAvailable() && !e.isRemoved() }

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
