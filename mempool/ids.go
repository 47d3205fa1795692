package mempool

import (
	"hash/maphash"
	"iter"

	"grapevine/block"
)

// idSet is a set of IDs with a maximum size. If the set is full, a new ID replaces the oldest one.
type idSet struct {
	limit int
	ring  []block.ID // ring buffer with up to limit slots; the IDs in some slots may be removed
	// slots has the slot of each ID in the set; all other slots are unused. Its keys are hashes with a secret seed, with which it takes
	// two fifths of the memory. Two IDs of a large set have the same hash once in 10¹⁴ additions, and the set then loses the older one.
	slots map[uint64]int32
	seed  maphash.Seed
	next  int // index of the oldest slot, which is overwritten next when the ring is full
}

func newIDSet(limit int) *idSet {
	return &idSet{limit: limit, slots: make(map[uint64]int32), seed: maphash.MakeSeed()}
}

// find returns the key of an ID in slots, and its slot; -1: the set lacks the ID.
func (s *idSet) find(id block.ID) (key uint64, slot int) {
	key = maphash.Bytes(s.seed, id[:])
	if slot, ok := s.slots[key]; ok && s.ring[slot] == id {
		return key, int(slot)
	}
	return key, -1
}

func (s *idSet) has(id block.ID) bool {
	_, slot := s.find(id)
	return slot >= 0
}

func (s *idSet) add(id block.ID) {
	key, slot := s.find(id)
	if slot >= 0 {
		return
	}
	if len(s.ring) < s.limit {
		s.slots[key] = int32(len(s.ring))
		s.ring = append(s.ring, id)
		return
	}
	s.free(s.next)
	s.ring[s.next], s.slots[key] = id, int32(s.next)
	s.next = (s.next + 1) % s.limit
}

// free removes the ID in a slot. It returns false if the ID was removed before, and maybe added again in another slot.
func (s *idSet) free(slot int) bool {
	key, found := s.find(s.ring[slot])
	if found == slot {
		delete(s.slots, key)
	}
	return found == slot
}

// remove removes an ID. The slot of the ID stays unused until it is the oldest slot.
func (s *idSet) remove(id block.ID) {
	if key, slot := s.find(id); slot >= 0 {
		delete(s.slots, key)
	}
}

// take removes and returns up to n IDs, oldest first.
func (s *idSet) take(n int) []block.ID {
	var ids []block.ID
	for i := range s.ring {
		if len(ids) >= n || len(s.slots) == 0 {
			break
		}
		if slot := (s.next + i) % len(s.ring); s.free(slot) {
			ids = append(ids, s.ring[slot])
		}
	}
	if len(s.slots) == 0 {
		s.ring, s.next = s.ring[:0], 0
	}
	return ids
}

// latest returns the IDs in the n slots that were written last, the latest first. It includes removed ones.
func (s *idSet) latest(n int) iter.Seq[block.ID] {
	return func(yield func(block.ID) bool) {
		for i := range min(n, len(s.ring)) {
			if !yield(s.ring[(s.next+len(s.ring)-1-i)%len(s.ring)]) {
				return
			}
		}
	}
}
