package mempool

import (
	"fmt"
	"time"

	"grapevine/block"
)

// limitWatch is the state for dropping transactions that exceed a lowered limit. Pool.mu guards it.
type limitWatch struct {
	// applied are limits that no pending transaction exceeds. Zero means that some may exceed the current ones.
	applied block.Limits
	// replayedUntil is the arrival of the newest transaction that the journal had at the start. A ledger whose tip is not newer may be
	// an old copy, or may be catching up, so that its limits and its height say nothing about these transactions.
	replayedUntil time.Time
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

// DropForbidden removes the transactions that the current rules forbid, for which their senders' later ones would wait. Committed does
// that too. But it keeps them while the ledger is behind, so call DropForbidden when Config.CaughtUp has become true.
func (p *Pool) DropForbidden() {
	p.mu.Lock()
	acknowledged := p.dropOverLimit()
	height := p.table.height
	p.mu.Unlock()

	p.logDropped(acknowledged, height)
	p.DropNonWriters()
}

// knowsLimits reports whether the ledger's limits are those of the network. One that is behind passes through the limits of the past.
// The caller must hold mu.
func (p *Pool) knowsLimits() bool {
	switch {
	case p.cfg.TipTime == nil:
		return false
	case p.cfg.TipHeight != nil && p.table.height < p.cfg.TipHeight(): // the limits are those after a later block
		return false
	case p.cfg.CaughtUp == nil:
		return p.cfg.TipTime().After(p.limits.replayedUntil)
	}
	return p.cfg.CaughtUp()
}

// dropOverLimit removes the transactions that exceed a lowered limit. It returns the number of acknowledged ones among them. The
// caller must hold mu.
func (p *Pool) dropOverLimit() (acknowledged int) {
	limits, next := p.cfg.CurrentLimits(), p.table.height+1
	if limits == p.limits.applied {
		return 0
	}
	if !p.knowsLimits() {
		p.limits.applied = block.Limits{}
		return 0
	}
	p.limits.applied = limits

	tooLarge := fmt.Errorf("%w: max_tx_bytes was lowered to %d while the transaction was pending", block.ErrTooLarge, limits.MaxTxBytes)
	tooEarly := fmt.Errorf("%w: max_lifetime was lowered to %d while the transaction was pending", ErrEarly, limits.MaxLifetime)
	dropped := map[block.ID]error{}
	for id, e := range p.table.entries {
		var reason error
		switch t := e.tx; {
		case t.Kind == block.KindConfig:
			continue
		case t.Size() > limits.MaxTxBytes:
			reason = tooLarge
		case t.Expiry > next && t.Expiry-next > limits.MaxLifetime:
			reason = tooEarly
		default:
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
