package bft

import (
	"slices"

	"grapevine/block"
)

// Status describes an orderer's view of the next height.
type Status struct {
	Leader block.PublicKey // zero: unknown
	Round  uint32
	// Voted has, by the index of an orderer, the last height at which it has prepared the sealed block, or the proposed
	// one. Its other votes only follow those of a quorum. Before its first Prepare, it is the height at which this
	// process began to follow the set.
	Voted []uint64
	// Waits is set if the orderers should be making a block. It is not set if only this orderer has transactions, which
	// the others may refuse. Stall is then why the current round has not decided.
	Waits bool
	Stall Reason
	// HasWrongClock is set if this orderer has refused the last blocks for their time, and a quorum has decided them.
	HasWrongClock bool
}

// Status returns the current status.
func (c *Core) Status() (s Status) {
	if !c.takesPart() || !c.isCurrent(&c.state) {
		return s
	}
	s.Leader = c.set.Orderers[c.leader(c.state.Round)]
	s.Round = c.state.Round
	s.Stall = c.stall()
	s.HasWrongClock = c.skewed >= skewedRun

	proposal := c.offer()
	for i, key := range c.set.Orderers {
		s.Voted = append(s.Voted, c.heard[key])
		prepare := c.instance.slots[Prepare][i].Message
		if prepare != nil && proposal != nil && prepare.Block == proposal.Block {
			s.Voted[i] = c.height
		}
	}

	otherWishes := slices.Delete(slices.Clone(c.term.wishes), c.self, c.self+1)
	isUnderWay := s.Stall != NoProposal || c.instance.decided != nil
	s.Waits = c.isBusy() && (isUnderWay || slices.Max(otherWishes) > 0)
	return s
}

// recentBlocks is the number of blocks by which a Prepare may be late, and still count in the status.
const recentBlocks = 64

// notePrepares records who has prepared the ledger's new last block. If the ledger has appended several blocks, the
// first one is unknown, and any Prepare at its height counts.
func (c *Core) notePrepares(tip block.Tip) {
	c.recent[tip.Height%recentBlocks] = tip
	for i, s := range c.instance.slots[Prepare] {
		key := c.set.Orderers[i]
		if s.Message != nil && (s.Block == tip.ID || tip.Height > c.height) {
			c.heard[key] = max(c.heard[key], c.height)
		}
	}
}

// isForSealed reports whether a vote is a Prepare for one of the last blocks of the ledger.
func (c *Core) isForSealed(v Vote) bool {
	b := c.recent[v.Height%recentBlocks]
	isForBlock := b.Height == v.Height && b.ID == v.Block

	parent := c.recent[(v.Height-1)%recentBlocks]
	isParentKnown := parent.Height+1 == v.Height // the ledger may have skipped it

	return v.Kind == Prepare && isForBlock && (!isParentKnown || parent.ID == v.Parent)
}
