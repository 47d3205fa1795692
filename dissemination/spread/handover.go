package spread

import (
	"time"

	"grapevine/dissemination/deadline"
	"grapevine/dissemination/message"
	"grapevine/p2p/wire"
)

// A peer that loses a parent takes the stripe away from its whole subtree for some round trips, and blocks under way are late. So a
// link whose end is planned is handed over first (make before break). That is the case if membership replaces a neighbour, if the
// orderer assigns a stripe to another neighbour, and if a child is displaced.
//
// The parent tells the child that the link expires, and keeps sending for a while. The child adds a high cost to the link, and so
// moves to another parent. If it finds none that cannot be below itself, it advertises the high latency. Then its subtree moves away, and
// it can follow. OSPF takes a router out of service in the same way (RFC 6987).
const (
	// lingerFor is how long a parent keeps sending over an expiring link.
	lingerFor = improveFor + time.Second
	// expiringFor is how long a link counts as expiring. A connection that lasts longer has been selected again.
	expiringFor = 10 * time.Second
)

// handover is the state of the links to a neighbour that are about to end.
type handover struct {
	expiring      stripeSet // stripes that the neighbour will soon stop sending, or would not begin to send
	expiringUntil time.Time
	lingering     stripeSet // stripes of treeLink.childIn that this peer will soon stop sending; they take no room
	lingerUntil   time.Time
}

// isLeaving reports whether the connection to the neighbour is about to end.
func (n *neighbour) isLeaving() bool { return n.link.expiring == message.AllStripes }

// PeerLeaving prepares the trees for the end of a connection that this peer will close in some seconds.
func (s *Spreader) PeerLeaving(now time.Time, p wire.PeerID) {
	n := s.byID[p]
	if n == nil || s.fullMesh() {
		return
	}
	if n.supportsForests {
		s.effects.Send(p, &message.Graft{Expiring: message.AllStripes})
	}
	s.expireConnection(now, n)
}

// expireConnection begins to move the stripes of all forests away from a neighbour.
func (s *Spreader) expireConnection(now time.Time, n *neighbour) {
	for _, f := range s.forests {
		f.onExpiring(now, n, message.AllStripes)
	}
}

// onExpiring begins to move stripes away from a neighbour.
func (f *forest) onExpiring(now time.Time, n *neighbour, set stripeSet) {
	link := f.link(n)
	added := set &^ link.expiring
	if added == 0 {
		return
	}
	link.expiring, link.expiringUntil = link.expiring|added, now.Add(expiringFor)
	f.handoverAt = deadline.Earliest(f.handoverAt, link.expiringUntil)
	if f.isRootOrderer() {
		f.scheduleAdvertise(now)
	}
	if added&link.parentIn != 0 {
		f.followNeighbour(now, n)
		f.improveAt = now
	}
}

// isExpiring reports whether the link to a stripe's parent is about to end.
func (f *forest) isExpiring(stripe int) bool {
	p := f.byStripe[stripe].parent
	return p != nil && f.link(p).expiring.has(stripe)
}

// mayLinger reports whether a child can be told that its link expires. Before the first block there is no need.
func (f *forest) mayLinger(child *neighbour) bool {
	return child.supportsForests && len(f.byHeight) > 0
}

// linger tells a child that its link in a stripe expires.
func (f *forest) linger(now time.Time, stripe int, child *neighbour) {
	link := f.link(child)
	link.lingering, link.lingerUntil = link.lingering|1<<stripe, now.Add(lingerFor)
	f.handoverAt = deadline.Earliest(f.handoverAt, link.lingerUntil)
	f.children--
	f.effects.Send(child.id, &message.Graft{Forest: f.id, Expiring: 1 << stripe})
}

// lastingChild returns the latest child in a stripe that does not linger, or nil.
func (f *forest) lastingChild(stripe int) (child *neighbour) {
	for _, n := range f.byStripe[stripe].children {
		if !f.link(n).lingering.has(stripe) {
			child = n
		}
	}
	return child
}

// endHandovers handles the deadlines of handovers that have passed.
func (f *forest) endHandovers(now time.Time) {
	f.handoverAt = time.Time{}
	isOver := func(set stripeSet, until time.Time) bool {
		if set != 0 && until.After(now) {
			f.handoverAt = deadline.Earliest(f.handoverAt, until)
		}
		return set != 0 && !until.After(now)
	}
	for _, n := range f.peers {
		link := f.link(n)
		if isOver(link.lingering, link.lingerUntil) {
			f.effects.Send(n.id, &message.Graft{Forest: f.id, Prune: uint64(link.lingering)})
			for i := range stripes {
				if link.lingering.has(i) {
					f.removeChild(i, n)
				}
			}
		}
		if isOver(link.expiring, link.expiringUntil) {
			link.expiring = 0
			f.followNeighbour(now, n)
			f.scheduleGrow(now)
		}
	}
	f.scheduleAdvertise(now)
}

// isSteepRise reports whether a latency has risen as it does below an expiring link.
func isSteepRise(before, after uint8) bool {
	return after != message.NoRoute && int(after)-int(before) >= lastResortCost/2
}

// moveLimit returns the latency below which a neighbour cannot be in this peer's subtree of a stripe.
func (f *forest) moveLimit(now time.Time, stripe int) uint8 {
	if t := &f.byStripe[stripe]; now.Sub(t.risenAt) < convergenceTime {
		return min(t.beforeRise, f.advertised.Latencies[stripe])
	}
	return f.advertised.Latencies[stripe]
}
