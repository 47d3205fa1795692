package events

import "time"

// setDead tells a peer's protocol whether it holds a neighbour for dead.
func (p *peer) setDead(q *peer, isDead bool) {
	if g, ok := p.driver.(*grapevine); ok && p.alive {
		g.core.SetDead(q.id, isDead)
	}
}

// awaitStaticVerdict stands in for the failure detector, which a static topology lacks. The peers of a connection that
// has just stopped passing packets will hold each other for dead, unless it recovers in time.
func (w *world) awaitStaticVerdict(pair [2]int) {
	if _, isLive := w.topology.(*liveMembership); isLive {
		return
	}

	// A verdict takes about two heartbeats, a tolerated stall and a probe. A network has at most 250 heartbeats a second.
	heartbeat := max(time.Second, time.Duration(len(w.peers))*time.Second/250)
	failedAt := w.now
	w.after(2*heartbeat+4*time.Second, handlerFunc(func(w *world) {
		since, isDead := w.deadLinks[pair]
		if isDead && since == failedAt {
			w.setStaticVerdict(pair, true)
		}
	}))
}

// setStaticVerdict sets whether two neighbours of a static topology hold each other for dead.
func (w *world) setStaticVerdict(pair [2]int, isDead bool) {
	if _, isLive := w.topology.(*liveMembership); isLive {
		return
	}

	a, b := w.peers[pair[0]], w.peers[pair[1]]
	a.setDead(b, isDead)
	b.setDead(a, isDead)
}
