package spread

import (
	"time"

	"grapevine/dissemination/message"
	"grapevine/p2p/wire"
)

// longAgo is for callers that are not told the current time. A deadline computed from it has already passed.
var longAgo = time.Unix(0, 0)

// setRoot moves the shared forest to another orderer. The former root and the new one leave their places in the trees, and other
// peers follow their advertisements. Peers learn of the change at different times.
func (f *forest) setRoot(root wire.PeerID) {
	former := f.root
	if f.root = root; former == root || former == "" {
		return
	}
	f.movedAt, f.hasMoved = f.height(), true
	if former == f.cfg.Self || f.isRootOrderer() {
		f.startOver()
		return
	}
	for _, n := range f.peers {
		n.link.excludedUntil = 0
	}
	if n := f.byID[former]; n != nil {
		f.leaveFormerRoot(n)
	}
	if n := f.byID[root]; n != nil && n.link.hasAssigned() {
		f.followNeighbour(longAgo, n) // its assignment has come first
	} else if n != nil && n.supportsForests && !f.fullMesh() { // if the root returns, leaveFormerRoot may have discarded a current assignment
		m := f.advertised
		m.Resend = true
		f.effects.Send(root, &m)
	}
}

// startOver ends all links of this peer in the shared forest, and withdraws its routes. A former root has ignored its neighbours'
// latencies, so it asks for them.
func (f *forest) startOver() {
	wasUsed := f.hasRoutes() || f.advertised.Latencies != noRoutes() || !f.fullMesh()
	for i := range stripes {
		f.prunePrevious(i)
	}
	for _, n := range f.peers {
		if n.link.parentIn != 0 {
			f.effects.Send(n.id, &message.Graft{Prune: uint64(n.link.parentIn)})
		}
		if n.link = (treeLink{}); wasUsed {
			f.effects.Send(n.id, &message.Stripes{Latencies: noRoutes(), Resend: n.supportsForests && !f.isRootOrderer()})
		}
	}
	empty := newForest(f.view, nil, 0)
	empty.root, empty.movedAt, empty.hasMoved = f.root, f.movedAt, true
	*f = *empty
	f.scheduleAdvertise(longAgo)
}

// hasAssigned reports whether the neighbour has assigned a stripe to this peer, which a root does by advertising a latency of zero.
func (l *treeLink) hasAssigned() bool { return l.advertised && l.latencies[l.earliest] == 0 }

// isSettling reports whether the trees may still be growing from a new root, so that honest parents have nothing to send. That
// time counts from the first call after the change.
func (f *forest) isSettling(now time.Time) bool {
	if f.hasMoved {
		f.hasMoved, f.settledAt = false, now.Add(improveFor)
	}
	return now.Before(f.settledAt)
}

// leaveFormerRoot ends the stripes that come from a former root. It may have stopped, and so withdraw nothing. Or it has advertised
// routes from the new root already, which this peer took for assignments.
func (f *forest) leaveFormerRoot(n *neighbour) {
	if n.link.hasAssigned() {
		n.link.update(&message.Stripes{Latencies: noRoutes()})
	}
	for i := range stripes {
		if n.link.parentIn.has(i) {
			f.pruneParent(longAgo, i)
		}
	}
}
