package mempool

import (
	"fmt"

	"grapevine/block"
)

// Writers decides whose payload transactions a block may include. A *chain.Rules implements it.
type Writers interface {
	MayWrite(sender block.PublicKey) bool
}

type everybody struct{}

func (everybody) MayWrite(block.PublicKey) bool { return true }

const (
	// maxDropped is the number of dropped transactions whose IDs are stored for their clients. It exceeds DefaultMaxTxs.
	maxDropped = 1 << 17
)

var errWriterRemoved = fmt.Errorf("%w: a change of the rules has ended its write access while the transaction was pending", block.ErrNotWriter)

// writerWatch is the state for dropping the transactions of removed writers. Pool.mu guards it.
type writerWatch struct {
	applied Writers // no available transaction is from a sender that they exclude; nil: some may be
	dropped *idSet
}

// checkWriter returns an error if the next block must not include a transaction because of its sender.
func (s *txTable) checkWriter(t *block.Tx) error {
	if t.Kind == block.KindPayload && !s.cfg.CurrentWriters().MayWrite(t.Sender) {
		return fmt.Errorf("transaction %s: %w", t.ID().Short(), block.ErrNotWriter)
	}
	return nil
}

// DropNonWriters removes the payload transactions whose senders may no longer write. Committed calls it. While the ledger is behind, a
// later block may add a sender again, so its transactions stay, though Select omits them. So call it also when Config.CaughtUp
// has become true.
func (p *Pool) DropNonWriters() {
	freed, acknowledged := p.dropNonWriters()
	if len(freed) > 0 {
		p.compactJournal(freed)
	}
	if acknowledged > 0 {
		p.cfg.Logger.Warn("acknowledged transactions are dropped, since their sender is no longer a writer", "count", acknowledged)
	}
}

// dropNonWriters returns the freed bytes in the journal's segments, and the number of acknowledged transactions that it has removed.
func (p *Pool) dropNonWriters() (freed map[*segment]int64, acknowledged int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	writers := p.cfg.CurrentWriters()
	// The height is read last. If the ledger is ahead of the pool, its blocks may have these transactions.
	if writers == p.writers.applied || p.cfg.TipHeight != nil && p.table.height < p.cfg.TipHeight() {
		return nil, 0
	}
	p.writers.applied = writers
	isJudged := p.judgedByTip()
	for _, e := range p.table.ofNonWriters(writers) {
		if !isJudged(e) {
			p.writers.applied = nil
			continue
		}
		p.drop(e, errWriterRemoved)
		p.writers.dropped.add(e.tx.ID())
		if e.local {
			acknowledged++
		}
	}
	return p.takeFreed(), acknowledged
}

// judgedByTip returns a function that reports whether the rules at the ledger's tip are not older than an entry. The caller must hold mu.
func (p *Pool) judgedByTip() func(*entry) bool {
	if p.cfg.TipTime == nil {
		return func(*entry) bool { return true }
	}
	tipTime, isCaughtUp := p.cfg.TipTime(), p.cfg.CaughtUp == nil || p.cfg.CaughtUp()
	return func(e *entry) bool {
		if e.receivedAt.After(p.limits.replayedUntil) {
			return isCaughtUp || tipTime.After(e.receivedAt)
		}
		return isCaughtUp && tipTime.After(e.receivedAt) // the ledger may be older than the journal, and so may the neighbours
	}
}

// ofNonWriters returns the available entries with payloads whose senders may not write. The others are checked after their journal write.
func (s *txTable) ofNonWriters(writers Writers) (entries []*entry) {
	for key, snd := range s.senders {
		if writers.MayWrite(key) {
			continue
		}
		for e := snd.available.first; e != nil; e = snd.available.next(e) {
			if e.tx.Kind == block.KindPayload {
				entries = append(entries, e)
			}
		}
	}
	return entries
}
