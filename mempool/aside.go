package mempool

import (
	"cmp"
	"math"
	"slices"
	"time"

	"grapevine/block"
)

// asideList has the acknowledged transactions that the rules have put out of the pool. They keep their records in the journal until they
// expire, and return if the rules allow them again. No peer can be sure that it has the latest rules: its ledger and its neighbours may
// be stale, and clocks differ. Pool.mu guards the list.
type asideList struct {
	entries []*entry
	// Under these rules, no entry expires or may return before the block at the height due is committed.
	writers Writers
	limits  block.Limits
	due     uint64
}

// drop removes an entry that the rules forbid, and sets it aside if it is acknowledged. The caller must hold mu.
func (p *Pool) drop(e *entry, reason error) {
	isSentEarly := e.isPending && e.isSubmitted && e.isAvailable() // SubmitAndSend acknowledges it even if it is removed meanwhile
	if e.isAside = e.local || isSentEarly; e.isAside {
		p.aside.entries, p.aside.due = append(p.aside.entries, e), 0
	}
	p.table.remove(e)
	p.recordRemoval(e, refused(reason))
	p.stats.Expired++
}

// restoreAside returns the entries that the rules allow to the pool, and frees the records that are no longer needed.
func (p *Pool) restoreAside(now time.Time) {
	due := p.dueAside()
	if len(due) == 0 {
		return
	}
	txs := make([]*block.Tx, len(due))
	for i, e := range due {
		txs[i] = e.tx
	}
	verdicts, _, _ := p.checkCommitted(txs) // an error is also in the verdicts
	p.compactJournal(p.settleAside(now, due, verdicts))
}

// dueAside returns the entries that have expired or that the current rules allow, in order of arrival.
func (p *Pool) dueAside() (due []*entry) {
	p.mu.Lock()
	defer p.mu.Unlock()
	a, writers, limits := &p.aside, p.cfg.CurrentWriters(), p.cfg.CurrentLimits()
	if writers == a.writers && limits == a.limits && p.table.height < a.due {
		return nil
	}
	a.writers, a.limits, a.due = writers, limits, math.MaxUint64
	s := p.selectionAt(p.table.height + 1)
	for _, e := range a.entries {
		switch t := e.tx; {
		case t.Expiry < s.height || s.isValid(t):
			due = append(due, e)
		case t.Expiry-s.height > s.maxLifetime:
			a.due = min(a.due, t.Expiry-s.maxLifetime-1)
		default:
			a.due = min(a.due, t.Expiry)
		}
	}
	slices.SortFunc(due, func(x, y *entry) int { return cmp.Compare(x.number, y.number) })
	return due
}

// settleAside takes the results of dueAside out of the list, given their verdicts by checkCommitted. It returns the freed bytes in the
// journal's segments.
func (p *Pool) settleAside(now time.Time, due []*entry, verdicts []Verdict) map[*segment]int64 {
	p.mu.Lock()
	defer p.mu.Unlock()
	s := p.selectionAt(p.table.height + 1)
	for i, e := range due {
		id := e.tx.ID()
		switch pooled := p.table.entries[id]; {
		case !e.isAside: // a concurrent call has settled it
		case e.tx.Expiry < s.height || verdicts[i].Status == Committed || p.recent.has(id) || pooled != nil && pooled.local:
			if e.isAside = false; e.segment != nil {
				p.addFreed(e.segment, e)
			}
		case verdicts[i].Status == Refused || !s.isValid(e.tx) || pooled != nil && pooled.isPending:
			p.aside.due = 0 // decide after the next block
		default:
			if pooled != nil { // a neighbour's copy, which has no record
				p.table.remove(pooled)
			}
			p.readmit(now, e)
		}
	}
	p.aside.entries = slices.DeleteFunc(p.aside.entries, func(e *entry) bool { return !e.isAside })
	return p.takeFreed()
}

// readmit makes an entry available again. It still has its record, and as in a replay the pool's limits do not apply. So it cannot fail.
// The caller must hold mu.
func (p *Pool) readmit(now time.Time, e *entry) {
	e.isAside, e.removed, e.receivedAt = false, Verdict{}, now
	p.table.insert(e, "")
	p.makeAvailable(e)
	p.releaseSuccessors(now, e.tx.ID())
	if e.local {
		p.local.Pending += e.tx.Size()
	}
}
