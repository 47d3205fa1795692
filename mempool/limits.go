package mempool

import (
	"fmt"
	"time"

	"grapevine/block"
)

// limitWatch is the state for dropping transactions that exceed a lowered limit. Pool.mu guards it.
type limitWatch struct {
	// seen are the limits at the last block. Zero means that the pool is being opened.
	seen block.Limits
	// replayedUntil is the arrival of the newest transaction that the journal had at the start. A ledger whose tip is not newer may be
	// an old copy, or may be catching up, so that its limits and its height say nothing about these transactions.
	replayedUntil time.Time
	// postponed is set if a check was due while the ledger's tip was older than that, or than a transaction that exceeds a limit.
	postponed bool
	// dropped has the reason for each acknowledged transaction that was dropped last.
	dropped map[block.ID]error
}

// Dropped returns why a transaction has left the pool after a change of the rules, or nil. The pool remembers the last 131,072
// transactions of removed writers, and the acknowledged ones of the last lowered limit that has dropped any.
func (p *Pool) Dropped(id block.ID) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.writers.dropped.has(id) {
		return errWriterRemoved
	}
	return p.limits.dropped[id]
}

// limitsToCheck returns which of the current limits the pending transactions have to be checked against now: one that has just been
// lowered, or both at the start and after a postponed check. The caller must hold mu.
func (p *Pool) limitsToCheck(limits block.Limits) (size, lifetime bool) {
	w := &p.limits
	before, isStart := w.seen, w.seen == block.Limits{}
	w.seen = limits
	size, lifetime = isStart || limits.MaxTxBytes < before.MaxTxBytes, isStart || limits.MaxLifetime < before.MaxLifetime
	if p.cfg.TipTime == nil {
		return false, false
	}
	if !p.cfg.TipTime().After(w.replayedUntil) {
		w.postponed = w.postponed || size || lifetime
		return false, false
	}
	// Because of clock skew, the timestamp of the last block does not prove that the ledger has caught up.
	if w.postponed && p.cfg.CaughtUp != nil && p.cfg.CaughtUp() {
		w.postponed = false
		return true, true
	}
	return size, lifetime
}

// dropOverLimit removes the transactions that exceed a lowered limit. It returns the number of acknowledged ones among them. The
// caller must hold mu.
func (p *Pool) dropOverLimit() (acknowledged int) {
	if p.cfg.TipHeight != nil && p.table.height < p.cfg.TipHeight() { // the current limits are those after a later block
		return 0
	}
	limits, next := p.cfg.CurrentLimits(), p.table.height+1
	bySize, byLifetime := p.limitsToCheck(limits)
	if !bySize && !byLifetime {
		return 0
	}
	tooLarge := fmt.Errorf("%w: max_tx_bytes was lowered to %d while the transaction was pending", block.ErrTooLarge, limits.MaxTxBytes)
	tooEarly := fmt.Errorf("%w: max_lifetime was lowered to %d while the transaction was pending", ErrEarly, limits.MaxLifetime)
	dropped := map[block.ID]error{}
	tipTime, isBehind := p.cfg.TipTime(), p.cfg.CaughtUp != nil && !p.cfg.CaughtUp()
	for id, e := range p.table.entries {
		var reason error
		switch t := e.tx; {
		case t.Kind == block.KindConfig:
			continue
		case bySize && t.Size() > limits.MaxTxBytes:
			reason = tooLarge
		case byLifetime && t.Expiry > next && t.Expiry-next > limits.MaxLifetime:
			reason = tooEarly
		default:
			continue
		}
		if isBehind && e.receivedAt.After(tipTime) { // the limit may have been raised again before the transaction arrived
			p.limits.postponed = true
			continue
		}
		p.drop(e, reason)
		if e.local {
			dropped[id] = reason
		}
	}
	if len(dropped) > 0 {
		p.limits.dropped = dropped
	}
	return len(dropped)
}

// logDropped logs the result of dropOverLimit.
func (p *Pool) logDropped(acknowledged int, height uint64) {
	if acknowledged > 0 {
		limits := p.cfg.CurrentLimits()
		p.cfg.Logger.Warn("acknowledged transactions exceed a lowered limit, and are dropped", "count", acknowledged, "height", height,
			"max_tx_bytes", limits.MaxTxBytes, "max_lifetime", limits.MaxLifetime)
	}
}
