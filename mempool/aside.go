package mempool

import (
	"cmp"
	"errors"
	"slices"
	"time"

	"grapevine/block"
)

// asideList has the acknowledged transactions that the rules have put out of the pool. They keep their records in the journal until they
// expire, and return if the rules allow them again. No peer can be sure that it has the latest rules: its ledger and its neighbours may
// be stale, and clocks differ. Pool.mu guards the list.
type asideList struct {
	entries []*entry
	writers Writers      // the rules by which none of the entries may return; nil: some may
	limits  block.Limits // see writers
}

// drop removes an entry that the rules forbid, and sets it aside if it is acknowledged. The caller must hold mu.
func (p *Pool) drop(e *entry, reason error) {
	isSentEarly := e.isPending && e.isSubmitted && e.isAvailable() // SubmitAndSend acknowledges it even if it is removed meanwhile
	if e.isAside = e.local || isSentEarly; e.isAside {
		p.aside.entries, p.aside.writers = append(p.aside.entries, e), nil
	}
	p.table.remove(e)
	p.recordRemoval(e, refused(reason))
	p.stats.Expired++
}

// restoreAside submits the entries again that the rules allow, and frees the records that are no longer needed.
func (p *Pool) restoreAside(now time.Time) {
	allowed := p.allowedAside()
	var verdicts []Verdict
	if len(allowed) > 0 {
		txs := make([]*block.Tx, len(allowed))
		for i, e := range allowed {
			txs[i] = e.tx
		}
		verdicts, _ = p.Submit(now, txs) // an error is also in the verdicts
	}
	if freed := p.releaseAside(allowed, verdicts); len(freed) > 0 {
		p.compactJournal(freed)
	}
}

// allowedAside returns the entries that the current rules allow, in order of arrival.
func (p *Pool) allowedAside() (allowed []*entry) {
	p.mu.Lock()
	defer p.mu.Unlock()
	a := &p.aside
	if len(a.entries) == 0 {
		return nil
	}
	writers, limits := p.cfg.CurrentWriters(), p.cfg.CurrentLimits()
	if writers == a.writers && limits == a.limits {
		return nil
	}
	a.writers, a.limits = writers, limits
	s := p.selectionAt(p.table.height + 1)
	for _, e := range a.entries {
		if s.isValid(e.tx) {
			allowed = append(allowed, e)
		}
	}
	slices.SortFunc(allowed, func(x, y *entry) int { return cmp.Compare(x.number, y.number) })
	return allowed
}

// releaseAside removes the entries that have expired, or were submitted with success. It returns the freed bytes in the journal's segments.
func (p *Pool) releaseAside(submitted []*entry, verdicts []Verdict) map[*segment]int64 {
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.aside.entries) == 0 {
		return nil
	}
	done := map[*entry]bool{}
	for i, e := range submitted {
		if v := verdicts[i]; v.Status != Refused || errors.Is(v.Err, block.ErrExpired) {
			done[e] = true
			delete(p.limits.dropped, e.tx.ID())
		} else {
			p.aside.writers = nil // the pool may have room after the next block
		}
	}
	p.aside.entries = slices.DeleteFunc(p.aside.entries, func(e *entry) bool {
		if e.isAside = !done[e] && e.tx.Expiry > p.table.height; !e.isAside && e.segment != nil {
			p.addFreed(e.segment, e)
		}
		return !e.isAside
	})
	return p.takeFreed()
}
