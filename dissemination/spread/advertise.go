package spread

import (
	"time"

	"grapevine/dissemination/deadline"
	"grapevine/dissemination/message"
	"grapevine/p2p/wire"
)

// A peer advertises a route only after its parent has had the time to refuse it. Otherwise each refusal would tear down the
// subtree that has grown meanwhile. A change goes at once to the neighbours that have to act on it, and later to the others, as
// the triggered and the regular updates of RIP do (RFC 2453 §3.10).
const (
	// advertiseDelay is how long this peer's changes are gathered before they are advertised.
	advertiseDelay = 50 * time.Millisecond
	// refreshDelay is how long changes are gathered for the neighbours that need not act on them (a guess: the trees of a
	// new network grow in this time). Under packet loss, routes change often, and advertisements would rival the blocks in size.
	refreshDelay = time.Second
)

// news is what a neighbour has not been told of this peer's last advertisement.
type news struct {
	routes stripeSet // stripes whose latency has changed
	room   bool      // whether this peer has room for children has changed
	any    bool      // something has changed, if only the number of children
}

// noRoutes returns latencies that mean that no stripe reaches the peer.
func noRoutes() (latencies message.Latencies) {
	for i := range latencies {
		latencies[i] = message.NoRoute
	}
	return latencies
}

// routesOf returns the stripes that have a route.
func routesOf(latencies *message.Latencies) (routes stripeSet) {
	for i, latency := range latencies {
		if latency != message.NoRoute {
			routes |= 1 << i
		}
	}
	return routes
}

// scheduleAdvertise makes Tick advertise changes soon.
func (f *forest) scheduleAdvertise(now time.Time) {
	f.advertiseAt = deadline.Earliest(f.advertiseAt, now.Add(advertiseDelay))
}

// announceStripes sends a new neighbour the latencies of all stripes.
func (f *forest) announceStripes(now time.Time, n *neighbour) {
	switch {
	case f.isRootOrderer():
		f.scheduleAdvertise(now)
	case f.advertised.Latencies != noRoutes():
		m := f.advertised
		f.link(n).untold = news{}
		f.effects.Send(n.id, &m)
	}
}

// advertiseStripes sends the latencies of all stripes to the neighbours that need them.
func (f *forest) advertiseStripes(now time.Time) {
	isRefresh := deadline.Due(f.refreshAt, now)
	if f.advertiseAt = (time.Time{}); isRefresh {
		f.refreshAt = time.Time{}
	}
	if f.cfg.PullOnly {
		return
	}
	if f.isRootOrderer() {
		f.assignStripes(now)
		return
	}
	f.refusesChildren = f.producesOften()
	if f.refusesChildren {
		defer f.assignStripes(now) // sends each neighbour a separate message
	}
	had := routesOf(&f.advertised.Latencies)
	change := f.updateAdvertised(now)
	m := f.advertised
	routes := routesOf(&m.Latencies)
	toAll := isRefresh || had&^routes != 0 || f.isImproving(now)
	var to []wire.PeerID
	for _, n := range f.peers {
		link := f.link(n)
		link.untold = news{link.untold.routes | change.routes, link.untold.room != change.room, link.untold.any || change.any}
		switch {
		case !link.untold.any || !f.includes(n):
		case toAll || link.mustBeTold(routes):
			to, link.untold = append(to, n.id), news{}
		case f.refreshAt.IsZero():
			f.refreshAt = now.Add(refreshDelay)
		}
	}
	f.sendAll(to, &m)
}

// updateAdvertised brings the advertisement up to date, and returns what has changed. Small changes are not advertised.
func (f *forest) updateAdvertised(now time.Time) (change news) {
	m := message.Stripes{Forest: f.id, Latencies: noRoutes()}
	if !f.refusesChildren {
		m.Children = f.children
		for i := range f.byStripe {
			if m.Latencies[i] = f.byStripe[i].latency; f.unconfirmed.has(i) {
				m.Latencies[i] = f.advertised.Latencies[i]
			}
		}
	}
	for i, latency := range m.Latencies {
		before := f.advertised.Latencies[i]
		if (before == message.NoRoute) != (latency == message.NoRoute) || max(before, latency)-min(before, latency) > 1 {
			change.routes |= 1 << i
		}
		if isSteepRise(before, latency) {
			f.byStripe[i].beforeRise, f.byStripe[i].risenAt = f.moveLimit(now, i), now
		}
	}
	change.room = hasRoom(m.Children) != hasRoom(f.advertised.Children)
	change.any = change.routes != 0 || change.room || max(m.Children, f.advertised.Children)-min(m.Children, f.advertised.Children) >= stripes/8
	if change.any {
		f.advertised = m
	}
	return change
}

// mustBeTold reports whether the neighbour has to act on what it has not been told: it depends on a route that has changed, or
// may want one of this peer's routes.
func (l *treeLink) mustBeTold(routes stripeSet) bool {
	wanted := routes &^ l.routes
	needsRoute := l.untold.routes&(l.childIn|wanted) != 0
	needsRoom := l.untold.room && wanted != 0
	return needsRoute || needsRoom
}
