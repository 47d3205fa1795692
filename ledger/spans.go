package ledger

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"grapevine/block"
)

// span is a part of the chain that has a store of its own. The span ends where the next one begins.
type span struct {
	first uint64 // height of its first block
	open  func() (store, error)
	idle  bool // guarded by Ledger.pruneLock; see database.closeOldSpans
	// uncheckedLast is the height at which the span should end, until checkEnd has found that it does. Zero needs no check.
	uncheckedLast atomic.Uint64

	mu     sync.RWMutex // each read holds it shared, so that the store is not closed meanwhile
	store  store        // guarded by mu; nil until the first read
	closed error        // guarded by mu; why the store cannot be opened again; nil: it can be

	damage    error     // guarded by mu; the last error of open that matches ErrCorrupt
	damagedAt time.Time // guarded by mu
}

// reopenDamagedAfter is the time for which a damaged span is not opened again. Each attempt reads its files, and clients can cause many.
const reopenDamagedAfter = time.Minute

// begin returns a reader of the span's store. It opens the store if necessary. Unless there is an error, the caller must call end
// after the last read.
func (s *span) begin() (r reader, end func(), err error) {
	s.mu.RLock()
	for s.store == nil {
		s.mu.RUnlock()
		if err := s.openStore(); err != nil {
			return nil, nil, err
		}
		s.mu.RLock()
	}
	read, done := s.store.begin()
	return read, func() { done(); s.mu.RUnlock() }, nil
}

// openStore opens the store, unless it is open.
func (s *span) openStore() (err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.store != nil || s.closed != nil {
		return s.closed
	}
	if s.damage != nil && time.Since(s.damagedAt) < reopenDamagedAfter {
		return s.damage
	}
	if s.store, err = s.open(); errors.Is(err, ErrCorrupt) {
		s.damage, s.damagedAt = err, time.Now()
	}
	return err
}

// close waits for all reads, and closes the store. The argument reason is the error of later reads. If it is nil, the next read opens
// the store again.
func (s *span) close(reason error) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed == nil {
		s.closed = reason
	}
	if s.store == nil {
		return nil
	}
	err := s.store.close()
	if s.closed == nil {
		if errors.Is(err, errStillOpen) {
			return err
		}
		s.closed = err
	}
	s.store = nil
	return err
}

// checkEnd returns an error if the span ends too early, as it does if the directory of the next one is lost.
func (s *span) checkEnd(read reader) error {
	last := s.uncheckedLast.Load()
	if last == 0 {
		return nil
	}
	err := read(headerKey(last), func([]byte) error { return nil })
	if errors.Is(err, errNoKey) {
		return fmt.Errorf("a span is missing between those from height %d on and from height %d on", s.first, last+1)
	}
	if err == nil {
		s.uncheckedLast.Store(0)
	}
	return err
}

// errPruned is the error of reads from a span that was deleted meanwhile.
var errPruned = errors.New("the span was pruned")

// spans are the stores of a ledger. For reads, they are one store, since the key tells which of them can have a value:
//
//   - Keys with a height are in the span that has the block.
//   - IDs and nodes of the history can be in any span. The newest span is read first.
//   - All other keys are read from the newest span.
type spans struct {
	all atomic.Pointer[[]*span] // in ascending order, never empty; written only with mu
	mu  sync.Mutex
}

func newSpans(all []*span) *spans {
	s := &spans{}
	s.all.Store(&all)
	return s
}

func (s *spans) list() []*span { return *s.all.Load() }

func (s *spans) newest() *span {
	all := s.list()
	return all[len(all)-1]
}

// replace replaces the list by the result of change, which gets the current list and must not modify it.
func (s *spans) replace(change func(all []*span) []*span) {
	s.mu.Lock()
	defer s.mu.Unlock()
	all := change(s.list())
	s.all.Store(&all)
}

// view calls fn with a reader of all spans with blocks at or above the height from.
func (s *spans) view(from uint64, fn func(reader) error) error {
	v := spansView{spans: s, from: from}
	defer v.end()
	return fn(v.read)
}

// spansView is a snapshot of several spans. It begins with the first read, and so has all blocks that were committed before.
type spansView struct {
	spans *spans
	from  uint64
	all   []*span
	begun []begunSpan // for each span in all
}

type begunSpan struct {
	read reader // nil: there was no read yet
	end  func()
}

// read is the view's reader.
func (v *spansView) read(key []byte, use func([]byte) error) error {
	if v.all == nil {
		v.all = v.spans.list()
		v.all = v.all[spanOf(v.all, v.from):]
		v.begun = make([]begunSpan, len(v.all))
	}
	oldest, newest := holders(v.all, key)
	var gap error // a lost span may have had the transaction
	for i := newest; i >= oldest; i-- {
		b := &v.begun[i]
		if b.read == nil {
			var err error
			b.read, b.end, err = v.all[i].begin()
			if errors.Is(err, errPruned) {
				continue
			}
			if err != nil {
				return err
			}
		}
		if err := b.read(key, use); !errors.Is(err, errNoKey) {
			return err
		}
		if key[0] == prefixTx && gap == nil {
			gap = v.all[i].checkEnd(b.read)
		}
	}
	return cmp.Or(gap, errNoKey)
}

func (v *spansView) end() {
	for _, b := range v.begun {
		if b.end != nil {
			b.end()
		}
	}
}

// spanOf returns the index of the span that has the block at a height. For a height below all spans, it returns 0.
func spanOf(all []*span, height uint64) int {
	i := len(all) - 1
	for i > 0 && all[i].first > height {
		i--
	}
	return i
}

// holders returns the indexes of the oldest and of the newest span that can have a key.
func holders(all []*span, key []byte) (oldest, newest int) {
	newest = len(all) - 1
	switch {
	case isInAnySpan(key[0]):
		return 0, newest
	case key[0] == prefixHeader || key[0] == prefixBody || key[0] == prefixSeal:
		i := spanOf(all, binary.BigEndian.Uint64(key[1:]))
		return i, i
	}
	return newest, newest
}

// isInAnySpan reports whether keys of a kind do not tell which span has them.
func isInAnySpan(kind byte) bool {
	return kind == prefixTx || kind == prefixOldTx || kind == prefixBlockID || kind == prefixHistory
}

// eachKey calls fn for each key with a prefix, until fn returns false. IDs can be in all spans. For other prefixes it reads only the
// newest span.
func (s *spans) eachKey(prefix []byte, fn func(key []byte) bool) error {
	all := s.list()
	oldest := len(all) - 1
	if len(prefix) > 0 && isInAnySpan(prefix[0]) {
		oldest = 0
	}
	more := true
	for i := len(all) - 1; i >= oldest && more; i-- {
		err := all[i].eachKey(prefix, func(key []byte) bool {
			more = fn(key)
			return more
		})
		if err != nil && !errors.Is(err, errPruned) {
			return err
		}
	}
	return nil
}

func (s *span) eachKey(prefix []byte, fn func(key []byte) bool) error {
	_, end, err := s.begin()
	if err != nil {
		return err
	}
	defer end()
	return s.store.eachKey(prefix, fn)
}

// commit makes all writes in the newest span.
func (s *spans) commit(writes []write) error { return s.newest().store.commit(writes) }

// resize prepares the newest span for blocks within the given limits. After an error, the span cannot be read.
func (s *spans) resize(l block.Limits) error {
	newest := s.newest()
	newest.mu.Lock()
	defer newest.mu.Unlock()
	err := newest.store.resize(l)
	if err != nil {
		newest.store, newest.closed = nil, ErrClosed
	}
	return err
}

// close closes all stores, the newest one first.
func (s *spans) close() error {
	var errs []error
	all := s.list()
	for i := range all {
		errs = append(errs, all[len(all)-1-i].close(ErrClosed))
	}
	return errors.Join(errs...)
}

// recovery describes the logs of all spans in a directory that are open.
func (s *spans) recovery() (r Recovery) {
	for _, sp := range s.list() {
		sp.mu.RLock()
		if db, ok := sp.store.(*badgerStore); ok {
			r.add(db.recovery)
		}
		sp.mu.RUnlock()
	}
	return r
}

// get returns a copy of one value of the span's store. If the key does not exist, the error matches errNoKey.
func (s *span) get(key []byte) (value []byte, err error) {
	read, end, err := s.begin()
	if err != nil {
		return nil, err
	}
	defer end()
	err = read(key, func(v []byte) error {
		value = append(value, v...)
		return nil
	})
	return value, err
}

// add adds the recovery of another span.
func (r *Recovery) add(other Recovery) {
	r.Replayed += other.Replayed
	r.Transactions += other.Transactions
	r.Dropped += other.Dropped
	r.Torn = append(r.Torn, other.Torn...)
	r.notClosed = r.notClosed || other.notClosed
}
