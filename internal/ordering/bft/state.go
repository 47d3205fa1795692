package bft

import "grapevine/block"

// State is all that an orderer has to remember. The zero value is the state of an orderer that has never voted.
type State struct {
	Set    block.ID // see Set.Start
	Rules  uint32   // see Set.Rules
	Frozen bool     // the orderer signs nothing new in the set

	Height   uint64
	Parent   block.ID
	Round    uint32
	Voted    block.ID     // the block that the orderer has prepared in Round; zero: none
	Prepared *Certificate // the last quorum of Prepares on which it has committed; nil: none
	Decided  *Certificate // a quorum of Commits; nil: none
}

// Body returns the ID of the block that is stored with the state, or zero.
func (s *State) Body() block.ID {
	switch {
	case s.Decided != nil:
		return s.Decided.Block
	case s.Prepared != nil:
		return s.Prepared.Block
	}
	return block.ID{}
}

// Lock returns the highest block that the orderer may have signed for a seal.
func (s *State) Lock() (height uint64, id block.ID) {
	if s.Decided != nil {
		return s.Height, s.Decided.Block
	}
	return max(s.Height, 1) - 1, s.Parent
}

// Standing tells whether an orderer may vote.
type Standing uint8

// The standings.
const (
	Voting Standing = iota
	// Outside means that the orderer has no State: see Core.Admit.
	Outside
	// Ahead means that the State does not follow the ledger's last block. The ledger has to catch up, unless the State
	// belongs to a branch that the administrators have abandoned.
	Ahead
	Frozen
)

// Standing returns whether this orderer may vote. It is Frozen only when that is synced.
func (c *Core) Standing() Standing {
	switch {
	case c.outside:
		return Outside
	case !c.isCurrent(&c.state):
		return Ahead
	case c.synced.Frozen && c.synced.Set == c.set.Start:
		return Frozen
	}
	return Voting
}

// Synced returns the last State that the driver has stored.
func (c *Core) Synced() State { return c.synced }

// isCurrent reports whether a state is that of the next height.
func (c *Core) isCurrent(s *State) bool { return s.Height == c.height && s.Parent == c.parent.ID }

// mayVote reports whether this orderer may change its votes.
func (c *Core) mayVote() bool {
	// Rule frozenIsSilent: a recovery relies on the last signature that a frozen orderer has reported.
	return !c.outside && c.isCurrent(&c.state) && !c.state.Frozen
}

// resetState begins an empty state for the next height.
func (c *Core) resetState() {
	isFrozen := c.state.Frozen && c.state.Set == c.set.Start
	c.state = State{Set: c.set.Start, Rules: c.set.Rules, Frozen: isFrozen, Height: c.height, Parent: c.parent.ID}
}

// Admit lets an orderer that is Outside or Ahead vote from the next height on. The driver calls it if no earlier
// process can have voted there: the ledger has this process's marker, or the set is younger than the process.
func (c *Core) Admit() {
	if !c.isCurrent(&c.state) {
		c.resetState()
	}
	c.outside = false
	c.dirty = true
}

// Freeze makes an orderer that is Voting sign nothing new in its set. If more than n − quorum correct orderers are
// frozen, no block above their highest Lock can get a seal.
func (c *Core) Freeze() {
	if c.Standing() == Voting {
		c.state.Frozen = true
		c.dirty = true
	}
}

// persist begins a write if the state has changed, and no write is running.
func (c *Core) persist() {
	// An orderer that is Outside stores nothing: its next process would take the State for a complete record.
	if c.dirty && c.writing == nil && !c.outside {
		s := c.state
		c.writing = &s
		c.dirty = false
		c.emit(Persist{s})
	}
}

// Persisted is the answer to Persist.
func (c *Core) Persisted() {
	c.synced = *c.writing
	c.writing = nil
}
