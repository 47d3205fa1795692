package bft

import (
	"slices"

	"grapevine/block"
)

// Status describes an orderer's view of the next height.
type Status struct {
	Leader block.PublicKey // zero: unknown
	Round  uint32
	// Voted has, by the index of an orderer, the last height at which it has sent a Prepare. Its other votes only follow those of a
	// quorum. Before its first Prepare, it is the height at which this process began to follow the set.
	Voted []uint64
	// Waits is set if the orderers should be making a block. It is not set if only this orderer has transactions, which the others may
	// refuse. Stall is then why the current round has not decided.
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
	s.Leader, s.Round, s.Stall = c.set.Orderers[c.leader(c.state.Round)], c.state.Round, c.stall()
	for _, key := range c.set.Orderers {
		s.Voted = append(s.Voted, c.heard[key])
	}
	s.HasWrongClock = c.skewed >= skewedRun
	wishes := slices.Delete(slices.Clone(c.term.wishes), c.self, c.self+1)
	s.Waits = c.isBusy() && (s.Stall != NoProposal || c.now.decided != nil || slices.Max(wishes) > 0)
	return s
}
