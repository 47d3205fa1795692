package spread

import (
	"cmp"
	"slices"
	"time"

	"grapevine/dissemination/message"
)

// maxNearLeaves is the maximum size of a block's body, in leaves, that travels only along the near stripes. Larger bodies
// need the uplinks of all relays. A small one would only wait for the distant ones.
const maxNearLeaves = 48

// assignStripes assigns each stripe of which this peer is the root to one neighbour, evenly, and sends each neighbour
// the stripes that it is assigned.
func (f *forest) assignStripes(now time.Time) {
	latency := uint8(0)
	if !f.isRootOrderer() {
		latency = lastResortCost
	}
	inUse := f.canUse()
	isRoot := func(t *tree) bool { return (inUse && f.isRootOrderer()) || t.isStandInRoot() }
	isWorking := func(n *neighbour) bool {
		isFellow := !f.isShared() && f.orderers.Has(n.id) // the failure of an orderer is the usual reason for another one to lead
		return !n.relay.silent && n.slowUntil <= f.height() && !isFellow
	}
	isReliable := func(n *neighbour) bool { return isWorking(n) && !n.isLeaving() }
	load := func(n *neighbour) int { return (f.link(n).childIn &^ f.link(n).lingering).count() }
	isBetter := func(a, b *neighbour) bool {
		if isReliable(a) != isReliable(b) {
			return isReliable(a)
		}
		return load(a) < load(b)
	}
	bestChild := func(stripe int) (best *neighbour) {
		for _, i := range f.rng.Perm(len(f.peers)) {
			if n := f.peers[i]; f.includes(n) && !f.link(n).lingering.has(stripe) && (best == nil || isBetter(n, best)) {
				best = n
			}
		}
		return best
	}
	for i := range f.byStripe {
		t := &f.byStripe[i]
		if !inUse && f.isRootOrderer() {
			t.latency = message.NoRoute
			if len(t.children) > 0 {
				f.removeChild(i, t.children[0])
			}
		}
		if !isRoot(t) {
			continue
		}
		best := bestChild(i)
		if best == nil {
			continue
		}
		if len(t.children) > 0 && !f.link(t.children[0]).lingering.has(i) {
			n := t.children[0]
			isAsGood := isReliable(n) && load(n) <= load(best)+1
			hasNoReplacement := isWorking(n) && !isReliable(best)
			mayStay := n == best || isAsGood || hasNoReplacement
			if mayStay || !f.releaseRelay(now, i, n) {
				continue
			}
		}
		f.removeChild(i, best) // a stand-in may have accepted it as a child
		t.latency = latency
		t.children = slices.Insert(t.children, 0, best) // the others linger
		f.link(best).childIn |= 1 << i
		f.children++
	}
	f.sendAssignments(latency)
}

// releaseRelay takes a stripe from its first relay, and reports whether it has done so. If the relay delivers, however slowly, the
// stripe is handed over. If its last handover is still under way, a relay that is not overloaded keeps the stripe until that ends.
func (f *forest) releaseRelay(now time.Time, stripe int, n *neighbour) bool {
	delivers := !n.relay.silent && n.relay.withholdsUntil <= f.height()
	if delivers && f.isRootOrderer() && f.mayLinger(n) {
		if len(f.byStripe[stripe].children) == 1 {
			f.linger(now, stripe, n)
			return true
		}
		link := f.link(n)
		if n.slowUntil <= f.height() && (link.childIn&^link.lingering).count() <= 1+2*stripes/len(f.peers) {
			return false
		}
	}
	f.removeChild(stripe, n)
	return true
}

// sendAssignments sends each neighbour the stripes that this peer has assigned to it as their root, if they have changed.
func (f *forest) sendAssignments(latency uint8) {
	none := noRoutes()
	for _, n := range f.peers {
		m := &message.Stripes{Forest: f.id, Latencies: none}
		for i := range m.Latencies {
			if f.link(n).childIn.has(i) && (f.isRootOrderer() || f.byStripe[i].isStandInRoot()) {
				m.Latencies[i] = latency
			}
		}
		if last := cmp.Or(f.link(n).assigned, &none); m.Latencies != *last {
			f.link(n).assigned = &m.Latencies
			f.effects.Send(n.id, m)
		}
	}
}

// nearStripes returns the half of the stripes whose first relays are nearest to this peer. It returns nil if this peer is
// not the root of the stripes.
func (f *forest) nearStripes() (list []int) {
	if !f.isRootOrderer() {
		return nil
	}
	distance := func(stripe int) time.Duration { return f.byStripe[stripe].children[0].distance() }
	for i := range stripes {
		if len(f.byStripe[i].children) > 0 {
			list = append(list, i)
		}
	}
	slices.SortStableFunc(list, func(a, b int) int { return cmp.Compare(distance(a), distance(b)) })
	return list[:min(len(list), stripes/2)]
}
