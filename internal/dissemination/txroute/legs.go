package txroute

import "slices"

// leg is a next hop, and the orderers towards which it forwards a copy.
type leg struct {
	hop *neighbour
	to  ordererSet
}

// firstHop returns the next hop towards the leader, if to has the leader and that hop is a relay, and otherwise nil. Only the leader's blocks show whether a
// relay delivers.
func (t *table) firstHop(to ordererSet) *neighbour {
	if d := &t.orderers[t.leader]; to&(1<<t.leader) != 0 && d.hop != nil && d.hop.id != d.id {
		return d.hop
	}
	return nil
}

func (t *table) all() ordererSet { return 1<<len(t.orderers) - 1 }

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
		if s&(1<<i) != 0 {
			ids = append(ids, d.shortID)
		}
	}
	slices.Sort(ids)
	return slices.Compact(ids)
}

// split divides the way to some orderers among next hops. An orderer, and any peer in a full mesh, sends each orderer a copy of its own. Any
// other peer sends at most two: to the leader, and to the nearest of the rest.
func (t *table) split(to ordererSet, fullMesh bool) (legs []leg) {
	toEach := fullMesh || t.self != 0
	to &^= t.self
	add := func(hop *neighbour, to ordererSet) {
		if i := slices.IndexFunc(legs, func(l leg) bool { return l.hop == hop }); i >= 0 {
			legs[i].to |= to
		} else {
			legs = append(legs, leg{hop: hop, to: to})
		}
	}
	if bit := ordererSet(1) << t.leader; to&bit != 0 && t.orderers[t.leader].hop != nil {
		legs, to = []leg{{hop: t.orderers[t.leader].hop, to: bit}}, to&^bit
	}
	var nearest *destination
	for i := range t.orderers {
		switch d := &t.orderers[i]; {
		case to&(1<<i) == 0:
		case toEach && t.byID[d.id] != nil:
			add(t.byID[d.id], 1<<i)
		case d.hop == nil:
		case toEach:
			add(d.hop, 1<<i)
		case nearest == nil || d.hops < nearest.hops || d.hops == nearest.hops && d.hop.delay < nearest.hop.delay:
			nearest = d
		}
	}
	switch {
	case nearest != nil:
		add(nearest.hop, to)
	case !toEach && len(legs) > 0: // the others are down, or their software is older
		legs[0].to |= to
	}
	return legs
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
