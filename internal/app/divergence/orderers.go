package divergence

import "slices"

// A quorum of the orderers outranks the members. Their claims can confirm a replica, but only their signatures convict it.
// This file finds out whether they confirm it, and for which blocks their signatures are worth a request.

// Dispute is a range of blocks for one of which, by the orderers' claims, no quorum has this replica's outcome. It is zero
// if there is no such range.
type Dispute struct{ First, Last uint64 }

// CanConvict reports whether a quorum of that size outranks the members. A single orderer's own replica may be the broken one.
func CanConvict(quorum int) bool { return quorum > 1 }

// othersNeeded returns how many other orderers form a quorum with this replica.
func (n Network) othersNeeded() int {
	if n.IsOrderer {
		return n.Quorum - 1
	}
	return n.Quorum
}

// confirmedByQuorum returns the height at or above which a quorum of the orderers claims this replica's state, or 0.
func (c *Core) confirmedByQuorum(n Network) uint64 {
	if !CanConvict(n.Quorum) {
		return 0
	}

	var agreed []uint64
	for _, m := range n.Members {
		if last, ok := c.compared[m.Peer]; ok && m.Orderer && last.differsFrom == 0 {
			agreed = append(agreed, last.height)
		}
	}
	return reachedBy(n.othersNeeded(), agreed)
}

// dispute returns Verdict.Dispute.
func (c *Core) dispute(n Network) Dispute {
	if !CanConvict(n.Quorum) {
		return Dispute{}
	}

	var claimed, agreed []uint64
	for _, m := range n.Members {
		if last := c.compared[m.Peer]; m.Orderer && last.differsFrom > 0 {
			claimed = append(claimed, last.height)
			agreed = append(agreed, min(last.agreedAt, last.height-1))
		}
	}

	dispensable := countOrderers(n.Members) - n.othersNeeded()
	last := reachedBy(dispensable+1, claimed)
	if last == 0 {
		return Dispute{}
	}
	beforeWindow := last - min(last, window)
	return Dispute{First: max(slices.Min(agreed), beforeWindow) + 1, Last: last}
}

// reachedBy returns the greatest height that count of the heights reach, or 0 if there are too few.
func reachedBy(count int, heights []uint64) uint64 {
	if len(heights) < count {
		return 0
	}
	slices.Sort(heights)
	return heights[len(heights)-count]
}
