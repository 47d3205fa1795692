package finality

import (
	"grapevine/block"
	"grapevine/chain"
)

// ComparedHeight returns the height whose header a peer shows to a neighbour whose chain ends at a height, and which it compares with its
// ledger if a neighbour shows it. Chains that have forked differ there, and the two headers are the evidence. The neighbour's height is a
// claim, which only selects the header.
//
// It returns 0 if the neighbour is ahead, and so shows a header itself, or if another header there would not halt this peer. The neighbour
// may not know that an orderer has been replaced, and its evidence would halt peers that are behind, and those of release d6b3c6d.
func (d Decisions) ComparedHeight(s *chain.State, tip uint64) uint64 {
	r, _ := s.RulesAt(tip)
	isReplaced := !signers{block.SealByOrderers, r.Orderers}.areQuorum(s.Rules())
	if tip > s.Tip.Height || r.NeedsSeal() || isReplaced || d.Covers(tip) {
		return 0
	}
	return tip
}
