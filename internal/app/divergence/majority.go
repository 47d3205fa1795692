package divergence

import (
	"slices"
	"strconv"
)

// That most members contradict a replica does not mean that they agree with each other: an application that is not
// deterministic makes every replica differ from all others. This file finds out whether there is a better replica.

// isMajority reports whether some of the other members are enough to decide about this replica.
func (n Network) isMajority(some []Member) bool {
	isMostMembers := 2*len(some) > len(n.Members)+1
	return isMostMembers && (!n.Open || 2*countOrderers(some) > countOrderers(n.Members))
}

func countOrderers(members []Member) (count int) {
	for _, m := range members {
		if m.Orderer {
			count++
		}
	}
	return count
}

// markCopies finds the differing members whose origin differs from this replica already. They have not executed the block at which
// the difference began, so they only repeat the opinion of their source. With several orderers that source is a quorum, and they count.
func (c *Core) markCopies(n Network, own func(height uint64) State) {
	for _, m := range n.Members {
		last := c.compared[m.Peer]
		if last.differsFrom == 0 {
			continue
		}

		last.isCopy = false
		if height, hasOrigin := heightOf(m.Origin); hasOrigin && !CanConvict(n.Quorum) {
			wanted := Claim(height, own(height))
			last.isCopy = wanted != "" && wanted != m.Origin
		}
		c.compared[m.Peer] = last
	}
}

// hasOtherHashes reports whether a majority contradicts this replica's hash, and not only its results.
func (c *Core) hasOtherHashes(n Network) bool {
	var others []Member
	for _, m := range n.Members {
		if last := c.compared[m.Peer]; last.variant.state != "" && !last.isCopy {
			others = append(others, m)
		}
	}
	return n.isMajority(others)
}

// isOutvoted reports whether a majority contradicts this replica, and agrees among itself. Either its claims show the same
// difference, or its members say so: on a busy chain their claims name different heights.
func (c *Core) isOutvoted(n Network) bool {
	var confirmed []Member
	byVariant := map[variant][]Member{}
	for _, m := range n.Members {
		last := c.compared[m.Peer]
		if last.differsFrom == 0 || last.isCopy {
			continue
		}

		byVariant[last.variant] = append(byVariant[last.variant], m)
		if n.isMajority(byVariant[last.variant]) {
			return true
		}
		if height, _ := heightOf(m.Confirmation); height >= last.differsFrom {
			confirmed = append(confirmed, m)
		}
	}
	return n.isMajority(confirmed)
}

// confirmation returns Verdict.Confirmation.
func (c *Core) confirmation(n Network) string {
	var agreed []uint64
	isDisputed := false
	for _, m := range n.Members {
		last, ok := c.compared[m.Peer]
		if ok && last.differsFrom == 0 {
			agreed = append(agreed, last.height)
		}
		isDisputed = isDisputed || last.differsFrom > 0
	}

	needed := (len(n.Members) + 1) / 2 // besides this replica
	if !isDisputed || len(agreed) < needed {
		return ""
	}
	slices.Sort(agreed)
	return strconv.FormatUint(agreed[len(agreed)-needed], 10)
}

// countDisunited returns how many members cannot belong to a majority against this replica, since they have its hash at the
// height of the finding or above, and contradict each other's results.
func (c *Core) countDisunited(n Network) (count int) {
	type blocks struct{ last, count uint64 }
	largest := map[blocks]int{} // the size of the largest group that agrees on them
	byClaim := map[string]int{}
	for _, m := range n.Members {
		last := c.compared[m.Peer]
		if last.variant.results == 0 || last.height < c.finding.First {
			continue
		}

		_, results := split(last.claim)
		covered, _ := heightOf(results)
		key := blocks{last.height, covered}
		byClaim[last.claim]++
		if byClaim[last.claim] > largest[key] {
			largest[key]++
		} else {
			count++
		}
	}
	return count
}
