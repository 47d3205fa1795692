package spread

import (
	"slices"
	"time"

	"grapevine/dissemination/deadline"
	"grapevine/dissemination/message"
	"grapevine/internal/dissemination/tuning"
)

// urgentDelay is how long a peer waits before it asks a full neighbour to be its parent. One with room may advertise a route
// meanwhile, which keeps the uploads even.
const urgentDelay = tuning.RoundTrip

// hasRoom reports whether a peer with a number of children accepts more of them without an urgent request.
func hasRoom(children int) bool { return children < maxAllChildren }

// maxParentIn returns in how many stripes a neighbour may be the parent if there is no other. With few neighbours, maxPerNeighbour
// would leave stripes without a parent, and each block with little parity would need a repair. Older peers refuse more.
func (f *forest) maxParentIn(n *neighbour) int {
	if !n.supportsForests {
		return maxPerNeighbour
	}
	return f.shareOf(stripes * 3 / 2)
}

// maxChildIn returns in how many stripes a neighbour may be a child. It may have half as many neighbours as this peer.
func (f *forest) maxChildIn(urgent bool) int {
	if !urgent {
		return maxPerNeighbour
	}
	return f.shareOf(stripes * 3)
}

// shareOf divides a number of stripes among the neighbours. The result is between one and three times maxPerNeighbour.
func (f *forest) shareOf(total int) int {
	return min(max(total/len(f.peers), maxPerNeighbour), 3*maxPerNeighbour)
}

// isFull reports whether the neighbour is the parent in another stripe only on an urgent request.
func (l *treeLink) isFull() bool {
	return !hasRoom(l.children) || l.parentIn.count() >= maxPerNeighbour
}

// growTrees chooses parents for the stripes that have none.
func (f *forest) growTrees(now time.Time) {
	f.growAt = time.Time{}
	if f.isRootOrderer() || f.cfg.PullOnly {
		return
	}
	grafts := map[*neighbour]*message.Graft{}
	for i := range f.byStripe {
		if f.byStripe[i].parent != nil {
			continue
		}
		parent := f.chooseParent(now, i)
		if parent == nil {
			continue
		}
		m := f.graftTo(parent, grafts)
		m.Stripes |= 1 << i
		m.Urgent = m.Urgent || !hasRoom(f.link(parent).children) || f.link(parent).parentIn.count() > maxPerNeighbour
		f.link(parent).children++
		f.awaitRefusal(now, i)
	}
}

// graftTo returns the Graft for a neighbour, to which the caller adds stripes. It sends a new one unless sent has one.
func (f *forest) graftTo(n *neighbour, sent map[*neighbour]*message.Graft) *message.Graft {
	if sent[n] == nil {
		sent[n] = &message.Graft{Forest: f.id}
		f.effects.Send(n.id, sent[n])
	}
	return sent[n]
}

// chooseParent sets the parent of a stripe that has none, and returns it. If no neighbour can be the parent yet, it
// schedules the next attempt, and returns nil.
func (f *forest) chooseParent(now time.Time, stripe int) *neighbour {
	t := &f.byStripe[stripe]
	if t.feasible != message.NoRoute && now.Sub(t.feasibleSince) >= convergenceTime {
		t.feasible = message.NoRoute
	}
	limit := t.feasible // the parent's latency must be below this limit
	if t.isStandInRoot() {
		limit = lastResortCost
	}
	best := f.parentFor(now, stripe, limit)
	switch {
	case best == nil && !f.isShared() && !f.isOffered(stripe): // the next advertisement schedules an attempt
		return nil
	case best == nil:
		f.growAt = deadline.Earliest(f.growAt, now.Add(convergenceTime/2))
		if f.standIn(stripe) {
			f.scheduleAdvertise(now)
		}
		return nil
	case !f.link(best).isFull():
		t.urgentAt = time.Time{}
	case t.urgentAt.IsZero():
		t.urgentAt = now.Add(urgentDelay)
	}
	if t.urgentAt.After(now) {
		f.growAt = deadline.Earliest(f.growAt, t.urgentAt)
		return nil
	}
	if t.isStandInRoot() { // the orderer is available again, and this peer is no longer the root of any stripe
		for i := range f.byStripe {
			if f.byStripe[i].isStandInRoot() {
				f.loseParent(now, i)
			}
		}
	}
	f.setParent(stripe, best)
	return best
}

// parentFor returns the best parent for a stripe: of the neighbours whose latency is below a limit, the neighbour from
// which shards would arrive first. Neighbours with room for a child come before all others. It returns nil if no
// neighbour can be the parent.
func (f *forest) parentFor(now time.Time, stripe int, limit uint8) (best *neighbour) {
	var lowest time.Duration
	for _, n := range f.peers {
		link := f.link(n)
		latency := link.latencies[stripe]
		if !link.routes.has(stripe) || latency >= limit || !f.mayBeParent(now, n, stripe) {
			continue
		}
		load, random := time.Duration(link.children)*loadCost, time.Duration(f.rng.Int64N(int64(dither)))
		cost := time.Duration(latency)*message.LatencyUnit + n.distance() + load + random + crowding(link.parentIn.count(), n)
		if link.isFull() {
			cost += time.Hour // more than any latency
		}
		if best == nil || cost < lowest {
			best, lowest = n, cost
		}
	}
	return best
}

// crowding returns the delay of a stripe from a parent that sends other stripes, too. They share one congestion window, so that each
// costs a part of a round trip (a guess).
func crowding(others int, parent *neighbour) time.Duration {
	return time.Duration(others) * parent.distance() / 5
}

// mayBeParent reports whether this peer may ask a neighbour that advertises a stripe to be its parent.
func (f *forest) mayBeParent(now time.Time, n *neighbour, stripe int) bool {
	link := f.link(n)
	if link.latencies[stripe] < minRootLatency || f.latencyVia(n, stripe) == message.NoRoute {
		return false
	}
	hasRefused := link.refused.has(stripe) && link.refusedUntil.After(now)
	isExcluded := link.excludedUntil > f.height() || link.expiring.has(stripe) || link.parentIn.count() >= f.maxParentIn(n)
	return !hasRefused && !isExcluded && !link.childIn.has(stripe) && n.id != f.root // the orderer itself chooses its children
}

// isOffered reports whether any neighbour advertises a route in a stripe.
func (f *forest) isOffered(stripe int) bool {
	return slices.ContainsFunc(f.peers, func(n *neighbour) bool { return f.link(n).routes.has(stripe) })
}
