package ledger

import (
	"errors"

	"grapevine/block"
)

// IndexedFrom returns the lowest height from which on FindTx finds every transaction. It is 1 if the index covers the whole chain, and
// never above Base, since the index outlives pruned blocks.
func (l *Ledger) IndexedFrom() uint64 {
	from := l.db.spans.list()[0].first
	if unindexed := l.db.unindexed.Load(); unindexed != nil && unindexed.Height < from && l.needsOldTxs() {
		from = unindexed.Height + 1
	}
	if from <= l.FirstHeight() {
		return 1
	}
	return from
}

// EverCommitted reports whether the chain has a transaction. Unlike Committed, it also finds transactions that expired long ago. If
// it does not find the transaction, and a block below IndexedFrom could have included it, unknownBelow is that height. Otherwise
// unknownBelow is 0, and the result is certain.
func (l *Ledger) EverCommitted(t *block.Tx) (committed bool, unknownBelow uint64, err error) {
	earliest, indexedFrom := earliestHeight(t, l.lifetime.Load()), l.IndexedFrom()
	if !l.recentTxs.mayHave(t) {
		return false, 0, nil
	}
	latest := t.Expiry
	if l.needsOldTxs() { // their entries are in a span above their blocks
		latest = block.MaxHeight
	}
	if err := l.db.findBetween(t.ID(), earliest, latest); !errors.Is(err, ErrNotFound) {
		return err == nil, 0, err
	}
	if indexedFrom = max(indexedFrom, l.IndexedFrom()); indexedFrom > max(earliest, 1) { // a span may have been pruned meanwhile
		unknownBelow = indexedFrom
	}
	return false, unknownBelow, nil
}

// findBetween looks for a transaction in the spans with the blocks between two heights. So the cost does not grow with the chain.
func (d *database) findBetween(id block.ID, from, to uint64) error {
	return d.whileOpen(func() error {
		all := d.spans.list()
		return newSpans(all[:spanOf(all, to)+1]).view(from, func(r reader) error {
			_, err := d.readTxEntry(r, idKey(prefixTx, id))
			return err
		})
	})
}

// earliestHeight returns the lowest height at which a block may have included a transaction, given the result of State.LongestLifetime. For
// configuration transactions, which have no lifetime, it returns 0.
func earliestHeight(t *block.Tx, lifetime uint64) uint64 {
	if t.Kind == block.KindConfig {
		return 0
	}
	return max(t.Expiry, lifetime+1) - lifetime
}
