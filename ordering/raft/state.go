package raft

import "grapevine/block"

// State is what an orderer has to remember. The driver stores it by Persist effects. The zero value is the state of an
// orderer that has never sent a message.
type State struct {
	// Life identifies this orderer's incarnation after a loss of state. Outside is true until a closing block readmits it. Outside
	// without a Life means that an earlier state is lost: see Lost.
	Life    uint64
	Outside bool
	// Group identifies the Raft group: Set.Start.ID. The fields below belong to the group.
	Group  block.ID
	Term   uint64
	Vote   uint64 // one more than the index of the orderer that got the vote of this term; zero: nobody
	Commit uint64 // index of the last entry that is known to be committed
	// Frozen means that this orderer takes no part in the group any more: see Core.Freeze.
	Frozen bool
	// Base is the position before the first entry.
	Base Base
	// Entries have consecutive indexes.
	Entries []Entry
	// Lock is the last block that this orderer has signed, or a sealed block above it. An orderer signs only
	// descendants of its lock.
	Lock Lock
}

// Lost reports whether the state only says that an earlier one is lost. The driver stores such a state before it sets Disk.Lost,
// so that the next process knows about the loss too.
func (s *State) Lost() bool { return s.Outside && s.Life == 0 }

// Reset returns the state with which a halted orderer takes part again at the operator's word, in the set that begins after start. It
// keeps the lock. It also keeps the number of the life for which an earlier process may have asked: a block can still name it.
func (s *State) Reset(start block.Tip) State {
	if s.Group == start.ID || (s.Group.IsZero() && s.Base.Tip.ID == start.ID) {
		return State{Life: s.Life, Base: Base{Tip: start}, Lock: s.Lock}
	}
	return State{Life: s.Life}
}

// Base is a position in the log. The entries up to it have been deleted, as all of their blocks are sealed.
type Base struct {
	Index uint64
	Term  uint64    // of the entry at Index
	Tip   block.Tip // the last block up to Index
}

// Entry is an entry of the log.
type Entry struct {
	Index  uint64
	Term   uint64
	Header *block.SignedHeader // nil: the entry marks the beginning of a leader's term
}

// Lock identifies a block.
type Lock struct {
	Height uint64
	ID     block.ID
}

// With returns the state after p has been stored. It defines what a driver has to store.
func (s State) With(p Persist) State {
	next := p.Update
	end := p.Last + 1 // index after the last entry that is kept
	if len(next.Entries) > 0 {
		end = next.Entries[0].Index
	}
	var kept []Entry
	if s.Group == next.Group && len(s.Entries) > 0 {
		first := s.Entries[0].Index
		position := func(index uint64) uint64 { return min(max(index, first)-first, uint64(len(s.Entries))) }
		if from, to := position(next.Base.Index+1), position(end); from < to {
			kept = s.Entries[from:to:to] // a change of the result does not change s
		}
	}
	next.Entries = append(kept, next.Entries...)
	return next
}
