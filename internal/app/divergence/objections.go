package divergence

import (
	"maps"
	"slices"
)

// With a single orderer, two replicas may differ while no vote decides between them. Either may then have the last copy of the right
// state. So each remembers the other's objection, also while that member is down, replays, or is forgotten.

// maxObjections bounds Objections, since anybody can join an open network. An orderer's objection is kept in any case.
const maxObjections = 16

// withdrawn is the confirmation of a replica that counts as diverged. Earlier releases read it as a height that confirms nothing.
const withdrawn = "0"

// Objections has the members that have computed another hash, with the height of the claim that has shown it.
type Objections map[string]uint64

// RestoreObjections makes the objections of an earlier run stand.
func (c *Core) RestoreObjections(o Objections) { c.objections = o }

// standingObjections returns the objections after a comparison, in a new map.
func (c *Core) standingObjections(n Network) Objections {
	if n.IsOutdated {
		return c.objections
	}
	if CanConvict(n.Quorum) {
		return nil
	}

	standing := Objections{}
	maps.Copy(standing, c.objections)
	for _, m := range n.Members {
		last, isCompared := c.compared[m.Peer]
		since, hasObjected := standing[m.Peer]
		hasOtherHash := last.variant.state != ""
		agrees := isCompared && !hasOtherHash && last.height >= since
		hasRoom := len(standing) < maxObjections || m.Orderer

		switch {
		case agrees, m.Confirmation == withdrawn:
			delete(standing, m.Peer)
		case hasOtherHash && !hasObjected && hasRoom && !m.IsGone: // otherwise no operator could drop it
			standing[m.Peer] = last.height
		}
	}

	isRemoved := func(peer string, _ uint64) bool {
		return !n.Open && !slices.ContainsFunc(n.Members, func(m Member) bool { return m.Peer == peer })
	}
	maps.DeleteFunc(standing, isRemoved)
	return standing
}
