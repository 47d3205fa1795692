package ledger

import (
	"errors"
	"fmt"
	"sync"
	"sync/atomic"

	"grapevine/block"
	"grapevine/chain"
)

// database is the stored part of a ledger. It opens, reads, removes and closes the spans, and reports damage. Ledger decides what is
// committed and pruned.
type database struct {
	name       string // the directory or "in memory", for messages
	storage    storage
	spans      *spans
	readErrors readErrorLog

	state     atomic.Pointer[chain.State] // the state at the last durable block; written only with Ledger.commitLock
	base      atomic.Uint64               // see Ledger.Base
	unindexed atomic.Pointer[block.Tip]   // the block below the lists that AddTxLists has added; nil: it has added none

	closeLock sync.RWMutex // each read holds it shared, so that close waits for all reads; it is locked after Ledger.commitLock
	closed    bool         // guarded by closeLock
}

// openSpans lists all spans, and opens the newest one.
func (d *database) openSpans() error {
	firsts, base, err := d.storage.list()
	if err != nil {
		return err
	}
	d.base.Store(max(base, firsts[0]))
	all := make([]*span, len(firsts))
	for i, first := range firsts {
		isNewest := i == len(firsts)-1
		all[i] = &span{first: first, open: func() (store, error) { return d.storage.open(first, isNewest) }}
		if i < len(firsts)-2 { // checkPrevious checks the span before the newest one
			all[i].uncheckedLast.Store(firsts[i+1] - 1)
		}
	}
	d.spans = newSpans(all)
	return d.spans.newest().openStore()
}

// resize prepares the database for blocks within the current limits.
func (d *database) resize() error {
	d.closeLock.Lock()
	defer d.closeLock.Unlock()
	err := d.spans.resize(d.state.Load().Rules().Limits)
	if err != nil { // the newest store is closed, so that reads are no longer possible
		d.closed = true
		err = errors.Join(err, d.spans.close(), d.storage.unlock())
	}
	return err
}

func (d *database) isClosed() bool {
	d.closeLock.RLock()
	defer d.closeLock.RUnlock()
	return d.closed
}

// close waits for current reads, and closes all stores.
func (d *database) close() error {
	d.closeLock.Lock()
	defer d.closeLock.Unlock()
	if d.closed {
		return nil
	}
	d.closed = true
	if err := d.spans.close(); err != nil { // a store may still be in use: leave the directory locked
		return fmt.Errorf("closing ledger %s: %w", d.name, err)
	}
	return d.storage.unlock()
}

// view runs fn on a snapshot of the database, unless the ledger is closed.
func (d *database) view(fn func(reader) error) error { return d.viewFrom(0, fn) }

// viewFrom is like view, but reads only spans with blocks at or above a height.
func (d *database) viewFrom(height uint64, fn func(reader) error) error {
	return d.whileOpen(func() error { return d.spans.view(height, fn) })
}

// viewOne reads one item from a snapshot of the database.
func viewOne[K, V any](d *database, key K, read func(reader, K) (V, error)) (item V, err error) {
	err = d.view(func(r reader) (err error) {
		item, err = read(r, key)
		return err
	})
	return item, err
}

// whileOpen runs a read, for which Close waits, and logs its error.
func (d *database) whileOpen(read func() error) error {
	d.closeLock.RLock()
	defer d.closeLock.RUnlock()
	if d.closed {
		return ErrClosed
	}
	err := read()
	d.readErrors.report(err)
	return err
}

// get returns a copy of one value.
func (d *database) get(key []byte) ([]byte, error) {
	return viewOne(d, key, func(r reader, key []byte) ([]byte, error) { return d.appendValue(r, nil, key) })
}

// value calls use with the value of a key. The value is valid only until use returns. If the key
// does not exist, the error is ErrNotFound without a description, which the caller has to add.
func (d *database) value(r reader, key []byte, use func([]byte) error) error {
	err := r(key, use)
	if errors.Is(err, errNoKey) {
		return ErrNotFound
	}
	if err != nil {
		return d.corruptError("reading %s: %w", describeKey(key), err)
	}
	return nil
}

// appendValue appends the value of a key to buf.
func (d *database) appendValue(r reader, buf, key []byte) ([]byte, error) {
	err := d.value(r, key, func(v []byte) error {
		buf = append(buf, v...)
		return nil
	})
	return buf, err
}

// eachKey calls fn for each key with the given prefix, in ascending order, until fn returns false.
func (d *database) eachKey(prefix []byte, fn func(key []byte) bool) error {
	return d.whileOpen(func() error { return d.spans.eachKey(prefix, fn) })
}

func (d *database) corruptError(format string, args ...any) error {
	return corruptError(d.name, fmt.Errorf(format, args...))
}
