package finality

import "grapevine/chain"

// ComparedHeight returns the height whose header a peer shows to a neighbour whose chain ends at a height, and which it compares with its
// ledger if a neighbour shows it. Chains that have forked differ there, and the two headers are the evidence. The neighbour's height is a
// claim, which only selects the header.
//
// It returns 0 if the neighbour is ahead, and so shows a header itself, or if another header there would not halt this peer.
func (d Decisions) ComparedHeight(s *chain.State, tip uint64) uint64 {
	if r, _ := s.RulesAt(tip); tip > s.Tip.Height || r.NeedsSeal() || d.Covers(tip) {
		return 0
	}
	return tip
}
