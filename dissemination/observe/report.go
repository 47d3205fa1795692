package observe

import (
	"cmp"
	"slices"
	"time"

	"grapevine/block"
	"grapevine/dissemination/arrival"
	"grapevine/dissemination/effect"
	"grapevine/dissemination/message"
	"grapevine/p2p/wire"
)

// ownArrival is the arrival of a block at this peer.
type ownArrival struct {
	message.Arrived
	blockTime time.Time // the block's time, converted to the local clock
}

// observer is the state of another peer's subscription.
type observer struct {
	id          uint64
	via         wire.PeerID       // the neighbour that sent the subscription, and receives the reports; empty: disconnected
	round       int               // round of the last renewal
	key         uint64            // key of the last renewal, a link of the hash chain
	hop         int               // number of peers that have forwarded the subscription
	renewedAt   time.Time         // time of the last renewal
	ended       bool              // the observer has ended the subscription; a renewal resumes it
	nextArrival int               // index of the first unreported arrival, counted from this peer's first arrival
	forwarded   []message.Arrived // other peers' arrivals, to be forwarded
	forwardedTo []wire.PeerID     // neighbours to which the subscription was forwarded
	txs         []block.ID        // transactions whose arrival in the pool is reported; only for neighbours
	pooled      []pooledTx        // transactions of txs that have entered the pool and have not been reported yet
}

// isActive reports whether the subscription is valid.
func (o *observer) isActive(now time.Time) bool {
	return !o.ended && now.Sub(o.renewedAt) <= subscriptionTTL
}

// Accepted records the arrival of a block that this peer has accepted.
func (c *Core) Accepted(now time.Time, a arrival.Accepted) {
	c.view.top = max(c.view.top, a.Height)
	if a.Latency > message.MaxLatency || a.Via == arrival.Unknown { // no report can say that
		return
	}
	x := message.Arrived{Height: a.Height, ShortBlockID: message.ShortID(a.ID), Via: a.Via, Hop: min(a.Hop, message.MaxHop), Latency: max(a.Latency, 0)}
	if a.From != "" {
		x.From = message.ShortPeerID(a.From)
	}
	if arrived, isKnown := a.Arrived(); isKnown {
		x.Details = message.Details{Known: true, Newcomer: a.Newcomer, Wait: x.Latency - max(arrived, 0)}
	}
	c.own = append(c.own, ownArrival{x, now.Add(-a.Latency)})
	c.own = c.own[max(len(c.own)-c.maxOwnArrivals(now), 0):]
	c.ownCount++
	c.scheduleReport(now)
}

// maxOwnArrivals returns how many of its arrivals the peer keeps. Catch-up accepts blocks faster than reports can carry
// them, so an observed peer keeps as many as an observer accepts.
func (c *Core) maxOwnArrivals(now time.Time) int {
	isObserved := slices.ContainsFunc(c.observers, func(o *observer) bool { return o.isActive(now) })
	if isObserved {
		return maxBehind
	}
	return message.MaxArrivals
}

// initialReports returns how many past arrivals the peer reports to a new observer.
func (c *Core) initialReports() int {
	share := initialTotal / max(c.members, len(c.neighbours)+1)
	return min(max(share, minInitial), message.MaxArrivals, len(c.own))
}

// scheduleReport schedules the next reports, if there are observers.
func (c *Core) scheduleReport(now time.Time) {
	if c.reportAt.IsZero() && len(c.observers) > 0 {
		c.reportAt = nextMessageAt(now, c.reportedAt)
	}
}

// OnObserve handles a subscription, its renewal, or its end.
func (c *Core) OnObserve(now time.Time, from wire.PeerID, m *message.Observe) {
	n := c.neighbour(from)
	if n == nil || m.Observer == c.id { // the peer does not subscribe to itself
		return
	}
	c.observers = slices.DeleteFunc(c.observers, func(o *observer) bool { return now.Sub(o.renewedAt) > subscriptionTTL })
	i := slices.IndexFunc(c.observers, func(o *observer) bool { return o.id == m.Observer })
	if i < 0 {
		if !m.End && c.hasRoom(from, m.Hop) && c.verifyRenewal(from, m) {
			o := &observer{id: m.Observer, nextArrival: c.ownCount - c.initialReports()}
			c.observers = append(c.observers, o)
			c.renew(now, from, o, m)
		}
		return
	}
	switch o := c.observers[i]; {
	case m.End:
		if !o.ended && from == o.via {
			o.ended = true
			c.forward(now, o, m)
			c.watchPool()
		}
	case m.Round > o.round && now.Sub(o.renewedAt) >= renewInterval/4: // more frequent renewals are ignored
		if c.verifyRenewal(from, m) {
			c.renew(now, from, o, m)
		}
	case m.Key == o.key && (m.Hop < o.hop || from == o.via):
		// Either the last renewal has arrived again by a shorter path, which the reports take from now on, or the
		// observer has changed the watched transactions.
		o.via, o.hop = from, m.Hop
		c.setTxs(o, m)
	}
}

// verifyRenewal reports whether a subscription or a renewal comes from its observer, even if it was forwarded.
func (c *Core) verifyRenewal(from wire.PeerID, m *message.Observe) bool {
	if message.Follow(m.Key, m.Round) != m.Observer {
		c.effects.Add(effect.Charge{Peer: from, Why: "a subscription that its observer has not made"})
		return false
	}
	return true
}

// renew handles a new subscription or a renewal from a neighbour, to which the reports are sent from now on.
func (c *Core) renew(now time.Time, from wire.PeerID, o *observer, m *message.Observe) {
	o.via, o.hop = from, m.Hop
	o.round, o.key, o.renewedAt, o.ended = m.Round, m.Key, now, false
	o.forwardedTo = c.forwardTargets(from)
	c.setTxs(o, m)
	c.forward(now, o, m)
	c.scheduleReport(now)
}

// setTxs sets the transactions whose arrival in the pool the observer watches. Only neighbours can watch transactions.
func (c *Core) setTxs(o *observer, m *message.Observe) {
	o.txs = nil
	if m.Hop == 0 {
		o.txs = m.Txs
	}
	c.watchPool()
}

const (
	// maxPerNeighbour is the maximum number of subscriptions accepted from one neighbour: its own, and those that it
	// was the first to forward. A subscription counts until subscriptionTTL after its last renewal.
	maxPerNeighbour = 4
	// maxDistant is the maximum number of subscriptions of peers that are not neighbours.
	maxDistant = 16
	// maxHops is how many times a subscription is forwarded, and fanout is the number of neighbours to which each
	// peer forwards it. With these values a subscription reaches 10,000 peers with 64 neighbours each.
	maxHops = 3
	fanout  = 12
)

// hasRoom reports whether another subscription can be accepted from a neighbour.
func (c *Core) hasRoom(from wire.PeerID, hop int) bool {
	fromNeighbour, distant := 0, 0
	for _, o := range c.observers {
		if o.via == from {
			fromNeighbour++
		}
		if o.hop > 0 {
			distant++
		}
	}
	return fromNeighbour < maxPerNeighbour && (hop == 0 || distant < maxDistant)
}

// forwardTargets draws random neighbours to which a subscription is forwarded. In a full mesh there are none.
func (c *Core) forwardTargets(from wire.PeerID) (to []wire.PeerID) {
	if wire.FullMesh(c.members, len(c.neighbours), c.fullMeshMax) {
		return nil
	}
	for _, i := range c.rng.Perm(len(c.neighbours)) {
		if n := c.neighbours[i]; n.supportsObserve && n.id != from && len(to) < fanout {
			to = append(to, n.id)
		}
	}
	return to
}

// forward forwards a subscription, its renewal, or its end.
func (c *Core) forward(now time.Time, o *observer, m *message.Observe) {
	if m.Hop >= maxHops {
		return
	}
	out := *m
	out.Hop++
	out.Txs = nil
	for _, id := range o.forwardedTo {
		if n := c.neighbour(id); n != nil {
			n.subscribed(now)
			c.effects.Send(id, &out)
		}
	}
}

// sendReports sends each observer its new arrivals, as many as fit into a message.
func (c *Core) sendReports(now time.Time) {
	c.reportAt, c.reportedAt = time.Time{}, now
	for _, o := range c.observers {
		if o.via == "" || !o.isActive(now) {
			continue
		}

		list := c.takeUnreported(o)
		n := min(len(o.forwarded), message.MaxArrivals-len(list)) // as many as still fit
		list = append(list, o.forwarded[:n]...)
		o.forwarded = o.forwarded[n:]
		if len(o.forwarded) > 0 || o.nextArrival < c.ownCount {
			c.scheduleReport(now)
		}
		if to := c.neighbour(o.via); to == nil || !to.supportsDetails {
			for i := range list {
				list[i].Details = message.Details{}
			}
		}
		if pooled := o.takePooled(now); len(list)+len(pooled) > 0 {
			c.effects.Send(o.via, &message.Arrivals{Observer: o.id, List: list, Pooled: pooled})
		}
	}
}

// takeUnreported returns the oldest own arrivals that an observer lacks, as many as fit into a message.
func (c *Core) takeUnreported(o *observer) (list []message.Arrived) {
	oldest := c.ownCount - len(c.own) // own keeps only the last arrivals
	o.nextArrival = max(o.nextArrival, oldest)

	for o.nextArrival < c.ownCount && len(list) < message.MaxArrivals {
		list = append(list, c.own[o.nextArrival-oldest].Arrived)
		o.nextArrival++
	}
	return list
}

// maxForwarded is the maximum number of arrivals that wait to be forwarded to an observer: the reports of one second.
const maxForwarded = 4 * message.MaxArrivals

// forwardArrivals queues other peers' arrivals for an observer, and drops the oldest ones if there are too many.
func (c *Core) forwardArrivals(now time.Time, from *neighbour, o *observer, list []message.Arrived) {
	for _, a := range list {
		a.Peer = cmp.Or(a.Peer, from.shortID)
		o.forwarded = append(o.forwarded, a)
	}
	o.forwarded = o.forwarded[max(len(o.forwarded)-maxForwarded, 0):]
	c.scheduleReport(now)
}
