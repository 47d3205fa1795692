package mempool

import (
	"cmp"
	"fmt"

	"grapevine/block"
	"grapevine/internal/machine/memory"
)

// budget is the pool's part of a memory limit. It applies beside MaxTxs, MaxBytes and MaxPerSender, and refuses nothing more than they do
// if the memory is ample.
type budget struct {
	limit memory.Limit
	bytes int64 // the memory for transactions and their entries: few large ones fit, or many small ones

	// What is admitted whatever its memory: the explicit settings, and the scaled defaults of the others.
	assured         memory.Pool
	assuredToSender memory.Pool
}

// newBudget returns the budget for a configuration without its defaults.
func newBudget(c Config) budget {
	limit := c.memory()
	scaled := memory.Pool{Txs: limit.Scale(DefaultMaxTxs), Bytes: limit.Scale(DefaultMaxBytes)}
	assured := memory.Pool{Txs: cmp.Or(c.MaxTxs, scaled.Txs), Bytes: cmp.Or(c.MaxBytes, scaled.Bytes)}

	perSender := DefaultMaxPerSender
	if c.MaxTxs == 0 { // a share shrinks only with its whole
		perSender = limit.Scale(perSender)
	}
	toSender := memory.Pool{Txs: cmp.Or(c.MaxPerSender, perSender), Bytes: assured.Bytes}

	return budget{limit: limit, bytes: scaled.Memory(), assured: assured, assuredToSender: toSender}
}

// holds reports whether the pool may have some transactions.
func (b budget) holds(all memory.Pool) bool {
	return all.IsWithin(b.assured) || all.Memory() <= b.bytes
}

// holdsOfSender reports whether one sender may have some transactions. Its share is half of the budget.
func (b budget) holdsOfSender(own memory.Pool) bool {
	return own.IsWithin(b.assuredToSender) || own.Memory() <= b.bytes/2
}

// checkPool returns an error if a transaction does not fit beside the pending ones.
func (b budget) checkPool(t *block.Tx, pending memory.Pool) error {
	if b.holds(pending.With(t.Size())) {
		return nil
	}
	return fmt.Errorf("transaction %s: %w: this peer's memory is limited to %v, and %w: %d transactions with %d bytes are pending; try again after the next blocks",
		t.ID().Short(), ErrBusy, b.limit, ErrFull, pending.Txs, pending.Bytes)
}

// checkSender returns an error if a transaction does not fit into its sender's share. The sender is nil if it has no entry.
func (b budget) checkSender(t *block.Tx, snd *sender) error {
	if snd == nil || b.holdsOfSender(snd.size().With(t.Size())) {
		return nil
	}
	return fmt.Errorf("transaction %s: %w: this peer's memory is limited to %v, and %d transactions of %s with %d bytes are pending; try again after the next blocks",
		t.ID().Short(), ErrSenderFull, b.limit, snd.entries, t.Sender, snd.bytes)
}
