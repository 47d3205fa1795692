package spread

import (
	"slices"
	"time"

	"grapevine/dissemination/deadline"
	"grapevine/dissemination/message"
	"grapevine/internal/dissemination/tuning"
)

// Trees that grow together are fast: each peer gives its room for children to the stripes that reach it first. A peer that loses a
// parent later finds the good parents full, so the trees would get slower with each connection that ends. Therefore a peer that has
// lost a parent looks for better parents in all stripes for a while, and a full peer makes room in its early stripes by displacing
// children from its late ones. The previous parent keeps sending until the new one has had the time to refuse.
//
// A latency is a claim. So once there are blocks, a working stripe moves only to a neighbour that has delivered shards.
const (
	// improveFor is how long a peer looks for better parents, once in each round trip, after it has lost one (a guess: the time in
	// which the depth of a tree settles).
	improveFor = 2500 * time.Millisecond
	// earlyStripes is the number of stripes in which a full peer makes room (a guess: their children can take all of it).
	earlyStripes = stripes / 4
	// displaceWindow is the time in which a neighbour displaces at most maxPerNeighbour children.
	displaceWindow = time.Minute
)

// isImproving reports whether this peer looks for better parents.
func (f *forest) isImproving(now time.Time) bool { return now.Before(f.improveUntil) }

// beginImproving makes this peer look for better parents.
func (f *forest) beginImproving(now time.Time) {
	f.improveUntil = now.Add(improveFor)
	f.improveAt = deadline.Earliest(f.improveAt, now.Add(tuning.RoundTrip))
}

// earlyLimit returns the latency below which a stripe is among the earlyStripes that reach a peer first.
func earlyLimit(latencies message.Latencies) uint8 {
	slices.Sort(latencies[:])
	return latencies[earlyStripes]
}

// move is a change of a stripe's parent.
type move struct {
	stripe int
	to     *neighbour
	gain   time.Duration // for this peer and its children
}

// improveTrees moves stripes to better parents, those that gain most first.
func (f *forest) improveTrees(now time.Time) {
	f.improveAt = time.Time{}
	if !f.isImproving(now) || f.isRootOrderer() {
		return
	}
	f.improveAt = now.Add(tuning.RoundTrip)
	var best [stripes]move
	for _, n := range f.peers {
		if link := f.link(n); link.advertised && (n.hasDelivered || len(f.byHeight) == 0) {
			f.findMoves(now, n, &best)
		}
	}
	slices.SortStableFunc(best[:], func(a, b move) int { return int(b.gain - a.gain) })
	grafts := map[*neighbour]*message.Graft{}
	for _, m := range best {
		if m.to == nil {
			continue
		}
		parentIn := f.link(m.to).parentIn.count()
		isCrowded := parentIn >= maxPerNeighbour && !f.isExpiring(m.stripe)
		if parentIn >= f.maxParentIn(m.to) || isCrowded {
			continue
		}
		graft := f.graftTo(m.to, grafts)
		graft.Stripes |= 1 << m.stripe
		graft.Urgent = graft.Urgent || f.isExpiring(m.stripe)
		f.moveTo(now, m.stripe, m.to)
		f.link(m.to).tried |= 1 << m.stripe
		f.link(m.to).children++
	}
}

// moveTo changes the parent of a stripe. The previous one keeps sending until the move is confirmed.
func (f *forest) moveTo(now time.Time, stripe int, n *neighbour) {
	t := &f.byStripe[stripe]
	t.previous = t.parent
	f.link(t.parent).parentIn &^= 1 << stripe
	f.setParent(stripe, n)
	f.awaitRefusal(now, stripe)
}

// findMoves replaces the best move of each stripe if a move to a neighbour gains more.
func (f *forest) findMoves(now time.Time, n *neighbour, best *[stripes]move) {
	link, limit := f.link(n), uint8(message.NoRoute)
	if !hasRoom(link.children) {
		limit = earlyLimit(link.latencies)
	}
	for i := range f.byStripe {
		t := &f.byStripe[i]
		if t.parent == nil || t.parent == n || f.unconfirmed.has(i) || link.tried.has(i) {
			continue
		}
		mustMove, isCrowded := f.isExpiring(i), link.latencies[i] >= limit || link.parentIn.count() >= maxPerNeighbour
		if !mustMove && (isCrowded || t.parent.id == f.root) {
			continue
		}
		gain := time.Duration(int(t.latency)-int(f.latencyVia(n, i))) * message.LatencyUnit
		gain += crowding(f.link(t.parent).parentIn.count()-1, t.parent) - crowding(link.parentIn.count(), n)
		isClearGain := gain >= hopCost // the uncertainty of the estimate
		if !isClearGain || link.latencies[i] >= f.moveLimit(now, i) || !f.mayBeParent(now, n, i) {
			continue
		}
		if gain *= time.Duration(1 + len(t.children)); gain > best[i].gain {
			best[i] = move{i, n, gain}
		}
	}
}

// awaitRefusal marks a stripe whose new parent may still refuse it.
func (f *forest) awaitRefusal(now time.Time, stripe int) {
	t := &f.byStripe[stripe]
	margin := targetQueueing
	if t.previous != nil && len(f.byHeight) > 0 {
		margin = maxQueueing // the refusal may wait behind shards, and the stripe is lost if the previous parent is pruned before
	}
	t.confirmAt = now.Add(2*t.parent.distance() + margin)
	f.unconfirmed |= 1 << stripe
	f.confirmAt = deadline.Earliest(f.confirmAt, t.confirmAt)
}

// confirmParents confirms the parents that have not refused their stripes in time.
func (f *forest) confirmParents(now time.Time) {
	f.confirmAt = time.Time{}
	for i := range f.byStripe {
		switch t := &f.byStripe[i]; {
		case !f.unconfirmed.has(i):
		case t.confirmAt.After(now):
			f.confirmAt = deadline.Earliest(f.confirmAt, t.confirmAt)
		default:
			f.unconfirmed &^= 1 << i
			f.prunePrevious(i)
			f.scheduleAdvertise(now.Add(-targetQueueing))
		}
	}
}

// prunePrevious ends the link to a stripe's previous parent, if there is one.
func (f *forest) prunePrevious(stripe int) {
	if t := &f.byStripe[stripe]; t.previous != nil {
		f.effects.Send(t.previous.id, &message.Graft{Forest: f.id, Prune: 1 << stripe})
		t.previous = nil
	}
}

// revertMove returns a stripe to its previous parent. It reports false if there is none that has a route.
func (f *forest) revertMove(now time.Time, stripe int) bool {
	t := &f.byStripe[stripe]
	if t.previous == nil || f.latencyVia(t.previous, stripe) == message.NoRoute {
		return false
	}
	f.link(t.parent).parentIn &^= 1 << stripe
	f.setParent(stripe, t.previous)
	t.previous = nil
	f.unconfirmed &^= 1 << stripe
	f.scheduleAdvertise(now)
	return true
}

// displaceChild makes room for a neighbour in an early stripe, by pruning a child in the latest stripe that has one. It reports
// whether it has done so. Each neighbour displaces few children, or it could keep all others looking for parents.
func (f *forest) displaceChild(now time.Time, stripe int, by *neighbour) bool {
	link := f.link(by)
	if !now.Before(link.displacedUntil) {
		link.displaced, link.displacedUntil = 0, now.Add(displaceWindow)
	}
	if link.displaced >= maxPerNeighbour || f.byStripe[stripe].latency >= earlyLimit(f.advertised.Latencies) {
		return false
	}
	latest := stripe
	for i := range f.byStripe {
		if t := &f.byStripe[i]; t.latency > f.byStripe[latest].latency && f.lastingChild(i) != nil {
			latest = i
		}
	}
	gain := time.Duration(f.byStripe[latest].latency-f.byStripe[stripe].latency) * message.LatencyUnit
	if gain < hopCost {
		return false
	}
	if child := f.lastingChild(latest); f.mayLinger(child) {
		f.linger(now, latest, child)
	} else {
		f.removeChild(latest, child)
		f.effects.Send(child.id, &message.Graft{Forest: f.id, Prune: 1 << latest})
	}
	link.displaced++
	return true
}
