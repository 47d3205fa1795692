// Package txorder is the core that keeps a sender's transactions in order, whichever ways they take to a pool.
//
// This package is for contributors. docs/spec/transactions.md specifies the rule.
//
// The origin names each transaction's pending predecessor. A transaction whose predecessor is neither in the pool nor in
// the ledger waits here, outside the pool.
//
// Invariants:
//
//   - A predecessor is a claim, and delays only the copy that names it. Copies with different predecessors wait
//     independently, and the first one that may enter the pool ends the wait of all.
//   - Waiting copies take no room from the pool. When their own room is full, the source that has most of it gives way.
//
// The core is sans-IO, and not safe for concurrent use.
package txorder

import (
	"container/list"
	"iter"
	"slices"

	"grapevine/block"
)

// Key tells the copies of a transaction apart.
type Key struct{ ID, Predecessor block.ID }

// KeyOf returns the key of a copy.
func KeyOf(t *block.Tx) Key { return Key{t.ID(), t.Predecessor()} }

// Copy is a transaction that waits for its predecessor.
type Copy[T any] struct {
	Tx      *block.Tx
	Arrival T // what the pool needs to know of it later

	source                            *source
	inSource, inByID, inByPredecessor *list.Element
}

// source is whoever pays for some copies.
type source struct {
	name   string
	bytes  int
	copies list.List // oldest first
}

// Waiting has the transactions that wait for their predecessors.
type Waiting[T any] struct {
	maxBytes int
	minCost  int

	bytes         int
	sources       []*source
	keys          map[Key]bool
	byID          index
	byPredecessor index
}

// poolPerWaiting is the size of a pool as a multiple of the room for waiting transactions. With the default pool, that
// room holds what a link of 50 Mbit/s carries in ten seconds.
const poolPerWaiting = 4

// New returns an empty set for a pool with the given limits.
func New[T any](poolTxs, poolBytes int) *Waiting[T] {
	return &Waiting[T]{
		maxBytes:      poolBytes / poolPerWaiting,
		minCost:       poolBytes / poolTxs,
		keys:          map[Key]bool{},
		byID:          index{},
		byPredecessor: index{},
	}
}

// MustWait reports whether a transaction names a predecessor that is not known to be in the pool or in the ledger.
// Changes of the rules and markers never wait.
func MustWait(t *block.Tx, isKnown func(block.ID) bool) bool {
	return t.Kind == block.KindPayload && t.Predecessor() != block.ID{} && !isKnown(t.Predecessor())
}

// Has reports whether any copy of a transaction waits.
func (w *Waiting[T]) Has(id block.ID) bool { return w.byID[id] != nil }

// Len returns the number of transactions that wait.
func (w *Waiting[T]) Len() int { return len(w.byID) }

// All yields each waiting transaction once, in no order.
func (w *Waiting[T]) All() iter.Seq[*block.Tx] {
	return func(yield func(*block.Tx) bool) {
		for _, copies := range w.byID {
			if !yield(copies.Front().Value.(*Copy[T]).Tx) {
				return
			}
		}
	}
}

// Add lets a copy wait at the expense of a source, and reports whether there is room for it.
func (w *Waiting[T]) Add(t *block.Tx, from string, arrival T) bool {
	if w.keys[KeyOf(t)] {
		return true
	}

	src := &source{name: from}
	if i := slices.IndexFunc(w.sources, func(s *source) bool { return s.name == from }); i >= 0 {
		src = w.sources[i]
	}
	if !w.makeRoom(src, w.cost(t)) {
		return false
	}
	if src.bytes == 0 {
		w.sources = append(w.sources, src)
	}

	c := &Copy[T]{Tx: t, Arrival: arrival, source: src}
	c.inSource = src.copies.PushBack(c)
	src.bytes += w.cost(t)
	w.bytes += w.cost(t)

	w.keys[KeyOf(t)] = true
	c.inByID = w.byID.add(t.ID(), c)
	c.inByPredecessor = w.byPredecessor.add(t.Predecessor(), c)
	return true
}

// cost counts a small transaction as a larger one, which bounds the number of copies.
func (w *Waiting[T]) cost(t *block.Tx) int { return max(t.Size(), w.minCost) }

// makeRoom drops the oldest copies of larger sources until some more bytes of a source fit, and reports whether they do.
func (w *Waiting[T]) makeRoom(src *source, bytes int) bool {
	if bytes > w.maxBytes {
		return false
	}
	for w.bytes+bytes > w.maxBytes {
		largest := slices.MaxFunc(w.sources, func(a, b *source) int { return a.bytes - b.bytes })
		if largest.bytes < src.bytes+bytes {
			return false
		}
		w.remove(largest.copies.Front().Value.(*Copy[T]))
	}
	return true
}

// Release is called when a transaction has entered the pool or the ledger. It drops that transaction's own copies, and
// calls admit with those that have waited for it. If admit reports that the pool or the ledger has one, its successors
// follow in turn.
func (w *Waiting[T]) Release(id block.ID, admit func(*Copy[T]) bool) {
	if w.bytes == 0 {
		return
	}

	for known := []block.ID{id}; len(known) > 0; known = known[1:] {
		w.takeAll(w.byID, known[0])
		for _, c := range w.takeAll(w.byPredecessor, known[0]) {
			if admit(c) {
				known = append(known, c.Tx.ID())
			}
		}
	}
}

// Expire drops the transactions that no block above a height may include.
func (w *Waiting[T]) Expire(height uint64) {
	for t := range w.All() {
		if t.Expiry <= height {
			w.takeAll(w.byID, t.ID())
		}
	}
}

// takeAll removes and returns the copies that one of the two indexes has for an ID.
func (w *Waiting[T]) takeAll(from index, id block.ID) (copies []*Copy[T]) {
	for from[id] != nil {
		c := from[id].Front().Value.(*Copy[T])
		w.remove(c)
		copies = append(copies, c)
	}
	return copies
}

func (w *Waiting[T]) remove(c *Copy[T]) {
	delete(w.keys, KeyOf(c.Tx))
	w.byID.remove(c.Tx.ID(), c.inByID)
	w.byPredecessor.remove(c.Tx.Predecessor(), c.inByPredecessor)

	c.source.copies.Remove(c.inSource)
	c.source.bytes -= w.cost(c.Tx)
	w.bytes -= w.cost(c.Tx)
	if c.source.bytes == 0 {
		w.sources = slices.DeleteFunc(w.sources, func(s *source) bool { return s == c.source })
	}
}

// index has the copies for each ID, oldest first. A neighbour can choose how many share an ID, so none is searched for.
type index map[block.ID]*list.List

func (x index) add(id block.ID, c any) *list.Element {
	if x[id] == nil {
		x[id] = list.New()
	}
	return x[id].PushBack(c)
}

func (x index) remove(id block.ID, e *list.Element) {
	x[id].Remove(e)
	if x[id].Len() == 0 {
		delete(x, id)
	}
}

// ToRequest returns which of a neighbour's transactions are worth a request, given those that the pool lacks and those
// that wait. A waiting one needs only its predecessor. But if the neighbour has nothing else, the claim that holds it
// back may be false, and the neighbour's copy decides.
func ToRequest(lacking, waiting []uint64) []uint64 {
	if len(lacking) > 0 {
		return lacking
	}
	return waiting
}
