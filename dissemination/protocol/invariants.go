package protocol

import (
	"cmp"

	"grapevine/internal/hooks/invariants"
)

func init() {
	invariants.Protocol = func(core any) error { return checkInvariants(core.(*Peer)) }
}

// checkInvariants returns an error that names a broken invariant of a peer or of its cores. Only tests and the event world call it.
func checkInvariants(p *Peer) error {
	return cmp.Or(
		invariants.Fresh(p.fresh),
		invariants.Spread(p.spread),
		invariants.Catchup(p.catchup),
		invariants.Check(p, commitsAreConsecutive, candidatesWaitOnlyForAGap, unsealedBlocksLackTheirSeal),
	)
}

// The blocks that are being appended are above the tip, and have the heights just below commitQueue.next.
func commitsAreConsecutive(p *Peer) bool {
	first := p.commits.next - uint64(len(p.commits.committing))
	for i, c := range p.commits.committing {
		if c.block.Height != first+uint64(i) {
			return false
		}
	}
	return first > p.fresh.Tip().Height
}

func candidatesWaitOnlyForAGap(p *Peer) bool {
	for height, c := range p.commits.waiting {
		if c.block.Height != height || height <= p.commits.next {
			return false
		}
	}
	return true
}

// A complete block that has its seal is in the commit queue instead.
func unsealedBlocksLackTheirSeal(p *Peer) bool {
	for id := range p.seals.unsealed {
		if !p.seals.needed || p.fresh.IsSealed(id) {
			return false
		}
	}
	return true
}
