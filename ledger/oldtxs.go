package ledger

import (
	"errors"
	"fmt"

	"grapevine/block"
)

// A ledger that has begun at a chain summary adds the unexpired transactions below its oldest span to an index of their own, from the highest
// block down. The index is in the span that is the newest at that time, which remains until these transactions have expired.

// KnowsUnexpired reports whether the ledger has the IDs of all transactions that have not expired. If it begins at a chain summary with fewer blocks
// above than max_lifetime, it does not know whether such a transaction is in the chain already: see AddTxLists. It takes no lock.
func (l *Ledger) KnowsUnexpired() bool {
	_, last := l.MissingTxLists()
	return last == 0
}

// MissingTxLists returns the heights of the first and the last block whose unexpired transactions the ledger does not know. If there
// is no such block, it returns zeros.
func (l *Ledger) MissingTxLists() (first, last uint64) {
	first, last = max(l.unexpired.Load(), l.FirstHeight()), l.db.spans.list()[0].first-1
	if unindexed := l.db.unindexed.Load(); unindexed != nil {
		last = min(last, unindexed.Height)
	}
	if first > last {
		return 0, 0
	}
	return first, last
}

// needsOldTxs reports whether blocks below the oldest span have unexpired transactions.
func (l *Ledger) needsOldTxs() bool {
	return l.db.spans.list()[0].first > max(l.unexpired.Load(), l.FirstHeight())
}

// loadUnindexed reads how far AddTxLists has got.
func (l *Ledger) loadUnindexed() error {
	if !l.needsOldTxs() {
		return nil
	}
	raw, err := l.db.get([]byte{prefixOldTx})
	if errors.Is(err, ErrNotFound) {
		return nil
	}
	if err != nil {
		return err
	}
	height, id, err := decodeTip(raw)
	if err != nil {
		return l.db.corruptError("the end of the index of old transactions: %w", err)
	}
	l.db.unindexed.Store(&block.Tip{Height: height, ID: id})
	return nil
}

// AddTxLists adds the transactions of consecutive blocks, which end with the last block of MissingTxLists. It verifies the lists from the last one
// down, each against the parent ID in the header above it, and stops at the first one that is not of this chain. It returns how many it has
// added.
//
// Indexed is called for each added list when the ledger finds its transactions, and before KnowsUnexpired counts them. So the caller can
// remove them from its pool before an orderer drafts a block.
func (l *Ledger) AddTxLists(lists []*TxList, indexed func(*TxList)) (added int, err error) {
	l.pruneLock <- struct{}{}
	defer func() { <-l.pruneLock }()
	if l.db.isClosed() {
		return 0, ErrClosed
	}
	next, err := l.db.parentOfBase()
	if err != nil {
		return 0, err
	}
	if unindexed := l.db.unindexed.Load(); unindexed != nil && unindexed.Height < next.Height {
		next = *unindexed
	}
	for ; added < len(lists); added++ {
		h := &lists[len(lists)-1-added].Header
		if h.ID() != next.ID {
			break
		}
		next = block.Tip{Height: h.Height - 1, ID: h.Parent}
	}
	if lists = lists[len(lists)-added:]; added == 0 {
		return 0, nil
	}
	if err := l.storeOldTxs(lists, next); err != nil {
		return 0, fmt.Errorf("storing the transaction IDs from height %d on: %w", next.Height+1, err)
	}
	l.db.unindexed.CompareAndSwap(nil, &block.Tip{Height: block.MaxHeight}) // reads now use the index
	for _, t := range lists {
		indexed(t)
	}
	l.db.unindexed.Store(&next)
	return added, nil
}

// storeOldTxs stores verified lists for other peers, their entries in the index, and last the block below them. The caller must hold
// pruneLock.
func (l *Ledger) storeOldTxs(lists []*TxList, below block.Tip) error {
	w := listWriter{db: &l.db}
	var writes []write
	for _, t := range lists {
		if err := w.add(t); err != nil {
			return err
		}
		for i, id := range t.IDs {
			writes = append(writes, write{idKey(prefixOldTx, id), txEntry{Place: Place{Height: t.Header.Height, Index: i}}.appendTo(nil)})
		}
	}
	err := w.flush()
	for writes = append(writes, write{[]byte{prefixOldTx}, tipValue(below.Height, below.ID)}); err == nil && len(writes) > 0; {
		writes, err = l.commitEntries(writes)
	}
	return err
}

// commitEntries commits as many index entries as a block can have, so that a block waits no longer than for another block. It returns the rest.
func (l *Ledger) commitEntries(writes []write) (rest []write, err error) {
	l.commitLock <- struct{}{}
	defer func() { <-l.commitLock }()
	if l.failed != nil {
		return nil, fmt.Errorf("%w: %w", ErrFailed, l.failed)
	}
	n := min(len(writes), max(l.State().Rules().Limits.MaxBlockTxs, maxSmallWrites))
	if err := l.db.spans.commit(writes[:n]); err != nil {
		l.failed = fmt.Errorf("indexing old transactions: %w", err)
		return nil, err
	}
	return writes[n:], nil
}
