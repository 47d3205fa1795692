package mempool

import (
	"context"
	"math"
	"slices"
	"time"

	"grapevine/block"
)

// Height returns the height of the last block that the pool knows.
//
// Deprecated: ask the ledger.
func (p *Pool) Height() uint64 {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.table.height
}

// Journalled returns the available transactions of this node's clients, in order of arrival.
//
// Deprecated: use Local.
func (p *Pool) Journalled() []*block.Tx {
	p.mu.Lock()
	defer p.mu.Unlock()
	var txs []*block.Tx
	for e := range p.table.allAvailable() {
		if e.local {
			txs = append(txs, e.tx)
		}
	}
	return txs
}

// SelectSettled is Select.
//
// Deprecated: use Select.
func (p *Pool) SelectSettled(by time.Time, height uint64, maxCount, preferredBytes, absoluteBytes int) []*block.Tx {
	return p.Select(by, height, maxCount, preferredBytes, absoluteBytes)
}

// Tend is RetryJournal.
//
// Deprecated: use RetryJournal.
func (p *Pool) Tend(ctx context.Context) error { return p.RetryJournal(ctx) }

// Settled is PendingBefore.
//
// Deprecated: use PendingBefore.
func (p *Pool) Settled(by time.Time) (count, bytes int) { return p.PendingBefore(by) }

// Since is ReceivedSince.
//
// Deprecated: use ReceivedSince.
func (p *Pool) Since(t time.Time) []block.ID { return p.ReceivedSince(t) }

// BySalted is BySaltedHash.
//
// Deprecated: use BySaltedHash.
func (p *Pool) BySalted(key block.SipKey, hashes []uint64, maxBytes int) []*block.Tx {
	return p.BySaltedHash(key, hashes, maxBytes)
}

// Inventory is InventoryBefore for all available transactions.
//
// Deprecated: use Oldest.
func (p *Pool) Inventory(key block.SipKey, low, high uint64, limit int) (hashes []uint64, covered uint64) {
	return p.InventoryBefore(key, time.Time{}, low, high, limit)
}

// Wanted returns the IDs of transactions that were refused because the pool was full, oldest first. The caller has to fetch
// these transactions, since Wanted removes the IDs from the pool's list. It returns at most limit IDs, and only as many as
// the pool has free places for transactions.
//
// Deprecated: a comparison of pools finds these transactions.
func (p *Pool) Wanted(limit int) []block.ID {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.table.bytes >= p.cfg.MaxBytes {
		return nil
	}
	return p.wanted.take(min(limit, p.cfg.MaxTxs-len(p.table.entries)))
}

// InventoryBefore returns the salted hashes (key.Sum64) of the available transactions that were received at the time by or
// earlier, and whose hashes are between low and high, both inclusive, in ascending order. If by is the zero time, it considers all
// available transactions. It returns at most limit hashes, and omits the highest ones. The result covered is the hash up to
// which the list is complete: it is the last hash in the list if some were omitted, and high otherwise.
//
// Deprecated: use Oldest. A range of hashes has a random part of each sender's transactions, most of which wait for the rest.
func (p *Pool) InventoryBefore(key block.SipKey, by time.Time, low, high uint64, limit int) (hashes []uint64, covered uint64) {
	limit = max(limit, 1)
	hashes = slices.DeleteFunc(p.Oldest(key, by, math.MaxInt), func(h uint64) bool { return h < low || h > high })
	if len(hashes) <= limit {
		return hashes, high
	}
	return hashes[:limit], hashes[limit-1]
}
