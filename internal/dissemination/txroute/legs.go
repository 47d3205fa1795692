package txroute

import (
	"cmp"
	"slices"
)

// leg is a next hop, and the orderers towards which it forwards a copy.
type leg struct {
	hop *neighbour
	to  ordererSet
}

// firstHop returns the next hop towards the leader, if to has the leader and that hop is a relay, and otherwise nil. Only the leader's blocks show whether a
// relay delivers.
func (t *table) firstHop(to ordererSet) *neighbour {
	if d := &t.orderers[t.leader]; to.has(t.leader) && !d.isNextHop() {
		return d.hop
	}
	return nil
}

func (t *table) all() ordererSet { return 1<<len(t.orderers) - 1 }

func (t *table) leaderSet() ordererSet { return 1 << t.leader }

func (s ordererSet) has(index int) bool { return s&(1<<index) != 0 }

// setOf returns the orderers with the given short IDs. It ignores others, which the sender may know at another height.
func (t *table) setOf(shortIDs []uint64) (s ordererSet) {
	for i, d := range t.orderers {
		if slices.Contains(shortIDs, d.shortID) {
			s |= 1 << i
		}
	}
	return s
}

// shortIDs returns the short IDs of orderers, in ascending order.
func (t *table) shortIDs(s ordererSet) (ids []uint64) {
	for i, d := range t.orderers {
		if s.has(i) {
			ids = append(ids, d.shortID)
		}
	}
	slices.Sort(ids)
	return slices.Compact(ids)
}

// split divides the way to some orderers among next hops. An orderer, and any peer in a full mesh, sends each orderer a copy of its own. Any
// other peer sends at most two: to the leader, and to the nearest of the rest.
func (t *table) split(to ordererSet, fullMesh bool) (legs []leg) {
	to &^= t.self
	if hop := t.orderers[t.leader].hop; to.has(t.leader) && hop != nil {
		legs = addLeg(legs, hop, t.leaderSet())
		to &^= t.leaderSet()
	}

	if fullMesh || t.self != 0 {
		for i, d := range t.orderers {
			if hop := cmp.Or(t.byID[d.id], d.hop); to.has(i) && hop != nil {
				legs = addLeg(legs, hop, 1<<i)
			}
		}
		return legs
	}

	if nearest := t.nearest(to); nearest != nil {
		return addLeg(legs, nearest.hop, to)
	}
	if len(legs) > 0 { // the others are down, or their software is older
		legs[0].to |= to
	}
	return legs
}

// addLeg adds orderers to the leg of a next hop.
func addLeg(legs []leg, hop *neighbour, to ordererSet) []leg {
	if i := slices.IndexFunc(legs, func(l leg) bool { return l.hop == hop }); i >= 0 {
		legs[i].to |= to
		return legs
	}
	return append(legs, leg{hop: hop, to: to})
}

// nearest returns the nearest reachable one among some orderers, or nil.
func (t *table) nearest(among ordererSet) (nearest *destination) {
	for i := range t.orderers {
		d := &t.orderers[i]
		if !among.has(i) || d.hop == nil {
			continue
		}
		if nearest == nil || cmp.Or(d.hops-nearest.hops, cmp.Compare(d.hop.delay, nearest.hop.delay)) < 0 {
			nearest = d
		}
	}
	return nearest
}

// maxEqualRelays is the number of relays among which a burst is divided (a guess). Each may be faulty, and delay its share.
const maxEqualRelays = 8

// equalRelays returns the next hop towards the leader, and other neighbours with as few hops and no strikes.
func (t *table) equalRelays() []*neighbour {
	d := &t.orderers[t.leader]
	relays := []*neighbour{d.hop}
	for _, n := range t.neighbours {
		if len(relays) < maxEqualRelays && n != d.hop && n.strikes == 0 && t.hopsVia(n, d) == d.hops {
			relays = append(relays, n)
		}
	}
	return relays
}
