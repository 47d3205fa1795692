package txorder

import (
	"errors"

	"grapevine/block"
)

// CheckInvariants returns an error that names a broken invariant. Only tests and the event world call it.
func (w *Waiting[T]) CheckInvariants() error {
	switch { // invariants.Check cannot find the name of a generic function
	case !bytesAreSummed(w):
		return errors.New("the invariant txorder.bytesAreSummed is broken")
	case !bytesAreBounded(w):
		return errors.New("the invariant txorder.bytesAreBounded is broken")
	case !copiesAreIndexed(w):
		return errors.New("the invariant txorder.copiesAreIndexed is broken")
	}
	return nil
}

// Each source pays for its copies, and is listed only while it has some.
func bytesAreSummed[T any](w *Waiting[T]) bool {
	total := 0
	for _, src := range w.sources {
		bytes := 0
		for e := src.copies.Front(); e != nil; e = e.Next() {
			bytes += w.cost(e.Value.(*Copy[T]).Tx)
		}
		if bytes == 0 || src.bytes != bytes {
			return false
		}
		total += bytes
	}
	return w.bytes == total
}

func bytesAreBounded[T any](w *Waiting[T]) bool { return w.bytes <= w.maxBytes }

// The sources, the keys and both indexes have the same copies.
func copiesAreIndexed[T any](w *Waiting[T]) bool {
	copies := 0
	for _, src := range w.sources {
		copies += src.copies.Len()
	}
	return len(w.keys) == copies && indexHasAllKeys(w, w.byID, (*block.Tx).ID) && indexHasAllKeys(w, w.byPredecessor, (*block.Tx).Predecessor)
}

// indexHasAllKeys reports whether an index has a copy for each key, under the right ID, and no empty list.
func indexHasAllKeys[T any](w *Waiting[T], x index, idOf func(*block.Tx) block.ID) bool {
	count := 0
	for id, copies := range x {
		if copies.Len() == 0 {
			return false
		}
		for e := copies.Front(); e != nil; e = e.Next() {
			if t := e.Value.(*Copy[T]).Tx; idOf(t) != id || !w.keys[KeyOf(t)] {
				return false
			}
		}
		count += copies.Len()
	}
	return len(w.keys) == count
}
