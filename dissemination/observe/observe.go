// Package observe is the protocol core for reports of block arrivals. An observer is a peer whose web page somebody
// is viewing. The observer subscribes to reports from its neighbours about the arrival of blocks, and renews the
// subscription while there is a viewer. Without an observer, nothing is sent.
//
//	observer             a neighbour                      its neighbours, if the network is not a full mesh
//	   │ Observe(id, round) ─▶│ Observe, hop+1 ────────────────▶│   every 20 s, while there is a viewer
//	   :                      :                                 :   after a block was accepted:
//	   │◀── Arrivals(own) ────│◀── Arrivals(own) ───────────────│   to the neighbour that sent the subscription first
//	   │◀─Arrivals(forwarded)─│                                 │
//
// Invariants:
//
//   - A peer sends an observer at most four reports a second, all to one neighbour, and none if there is nothing new.
//   - Each peer forwards a subscription once. A peer accepts few subscriptions from each neighbour, so that no neighbour
//     can use up the limit.
//   - Only the observer can renew its subscription: the observer's ID is the end of a hash chain, and each renewal
//     reveals the preceding link.
//   - An observer uses a neighbour's own reports about the neighbour, and ignores other peers' reports about it.
//   - Reports contain the latency since the block's time, so that the peers' clocks need not agree.
//
// If the network is not a full mesh, each peer forwards a subscription to 12 neighbours. More would bring the
// arrivals a little sooner for many more bytes, and fewer would miss some.
//
// The core is sans-IO, as package fresh is: one goroutine owns the core and passes the current time to its methods.
//
// The package is for dissemination/protocol. docs/spec/blocks.md specifies the messages.
package observe

import (
	"math/rand/v2"
	"slices"
	"time"

	"grapevine/block"
	"grapevine/dissemination/deadline"
	"grapevine/dissemination/effect"
	"grapevine/dissemination/message"
	"grapevine/p2p/wire"
)

const (
	// reportInterval is the minimum interval between two reports to an observer.
	reportInterval = 250 * time.Millisecond
	// renewInterval is the interval at which an observer renews its subscription. subscriptionTTL is how long a
	// subscription lasts without a renewal, so that two renewals may be lost.
	renewInterval   = 20 * time.Second
	subscriptionTTL = 3 * renewInterval
	// linger is the maximum time for which a subscription lasts after the last viewer has left, so that reloading the
	// page seldom ends the subscription.
	linger = 10 * time.Second
	// A new observer gets past arrivals, so that its page is not empty at first: about initialTotal from all peers
	// together, but from each at least minInitial, and at most one message.
	initialTotal = 8192
	minInitial   = 32
)

// Core is one peer's protocol state: its own subscription, and the subscriptions of other peers.
type Core struct {
	self        wire.PeerID
	rng         *rand.Rand
	effects     effect.List
	neighbours  []*neighbour // in the order in which they connected
	members     int          // number of the network's members; 0: unknown
	fullMeshMax int          // largest number of members that form a full mesh

	// State for the subscriptions of other peers.
	own        []ownArrival // the last arrivals at this peer
	ownCount   int          // number of all arrivals at this peer
	observers  []*observer
	reportAt   time.Time // when the next reports are due; zero: there is nothing to report
	reportedAt time.Time // when the last reports were sent

	// State of this peer's own subscription.
	watching    bool                       // there is a viewer
	id          uint64                     // observer ID; zero: this peer has never subscribed
	secret      uint64                     // beginning of the hash chain whose end is id
	round       int                        // number of times that the subscription was sent, including the first
	renewAt     time.Time                  // when to renew the subscription; zero: there is none
	txs         []block.ID                 // transactions whose arrival in pools is watched
	pools       map[block.ID][]wire.PeerID // peers whose pools have each of these transactions
	sendTxsAt   time.Time                  // when to send the changed txs; zero: no change
	txsSentAt   time.Time                  // when changed txs were last sent
	watchesPool bool                       // the driver is watching the pool for transactions
	view        view
}

// neighbour is the state of an active neighbour.
type neighbour struct {
	id              wire.PeerID
	shortID         uint64
	supportsObserve bool          // the neighbour supports Observe and Arrivals
	supportsDetails bool          // and the details of arrivals
	latency         time.Duration // one-way latency
	permit          *permit       // nil: the neighbour has never got a subscription, as in a network that nobody observes
}

// permit allows a neighbour to send reports.
type permit struct {
	sentAt      time.Time // when this peer last sent the neighbour a subscription, its own or a forwarded one
	reportLimit rateLimit
}

// subscribed records that this peer sends the neighbour a subscription.
func (n *neighbour) subscribed(now time.Time) {
	if n.permit == nil {
		n.permit = &permit{}
	}
	n.permit.sentAt = now
}

// New returns the core of a peer. FullMeshMax is the largest number of members that form a full mesh; zero means
// wire.FullMeshMax.
func New(self wire.PeerID, fullMeshMax int, seed uint64) *Core {
	return &Core{
		self:        self,
		neighbours:  make([]*neighbour, 0, wire.UsualNeighbours),
		rng:         rand.New(rand.NewPCG(seed, message.ShortPeerID(self))),
		fullMeshMax: fullMeshMax,
		pools:       map[block.ID][]wire.PeerID{},
		view:        newView(self),
	}
}

// PeerUp adds a neighbour.
func (c *Core) PeerUp(id wire.PeerID) {
	n := &neighbour{id: id, shortID: message.ShortPeerID(id)}
	c.neighbours = append(c.neighbours, n)
	c.view.peerUp(n, c.neighbours)
}

// SupportsObserve records that a neighbour supports Observe and Arrivals. Older releases reject these messages as
// malformed.
func (c *Core) SupportsObserve(now time.Time, id wire.PeerID) {
	if n := c.neighbour(id); n != nil && !n.supportsObserve {
		n.supportsObserve = true
		if !c.renewAt.IsZero() {
			c.subscribe(now, n)
		}
	}
}

// SupportsDetails records that a neighbour reads the details of arrivals. Older releases reject them as malformed.
func (c *Core) SupportsDetails(id wire.PeerID) {
	if n := c.neighbour(id); n != nil {
		n.supportsDetails = true
	}
}

// PeerDown removes a neighbour.
func (c *Core) PeerDown(id wire.PeerID) {
	c.neighbours = slices.DeleteFunc(c.neighbours, func(n *neighbour) bool { return n.id == id })
	c.observers = slices.DeleteFunc(c.observers, func(o *observer) bool { return o.via == id && o.hop == 0 })
	for _, o := range c.observers {
		if o.via == id {
			o.via = "" // no reports are sent until another neighbour forwards the next renewal
		}
	}
	c.view.peerDown(id)
	c.watchPool()
}

// SetLatency sets the one-way latency to a neighbour.
func (c *Core) SetLatency(id wire.PeerID, latency time.Duration) {
	if n := c.neighbour(id); n != nil {
		n.latency = latency
	}
}

func (c *Core) neighbour(id wire.PeerID) *neighbour {
	if i := slices.IndexFunc(c.neighbours, func(n *neighbour) bool { return n.id == id }); i >= 0 {
		return c.neighbours[i]
	}
	return nil
}

// Watch sets whether there is a viewer.
func (c *Core) Watch(now time.Time, on bool) {
	c.watching = on
	switch {
	case on && c.renewAt.IsZero():
		c.renewAll(now)
	case !on && c.renewAt.After(now.Add(linger)):
		c.renewAt = now.Add(linger) // renewAll then ends the subscription, unless there is a new viewer
	}
}

// renewAll sends the subscription or its renewal to all neighbours. If there is no viewer any more, it ends the
// subscription.
func (c *Core) renewAll(now time.Time) {
	if c.round == message.MaxRounds { // the hash chain is used up: this subscription ends, and a new one begins
		c.unsubscribe(now)
		c.id = 0
	}
	if c.id == 0 {
		// The new ID also depends on the time, since after a restart with the same seed other peers may still know the last ID.
		c.secret, c.round = c.rng.Uint64()^uint64(now.UnixNano()), 0
		c.id = message.Follow(c.secret, message.MaxRounds)
	}
	c.round++
	if c.watching {
		c.subscribe(now, c.neighbours...)
		c.renewAt = now.Add(renewInterval)
	} else {
		c.unsubscribe(now)
		c.renewAt = time.Time{}
	}
}

// subscribe sends this peer's subscription to neighbours.
func (c *Core) subscribe(now time.Time, list ...*neighbour) { c.sendObserve(now, false, list) }

// unsubscribe sends the end of this peer's subscription to all neighbours.
func (c *Core) unsubscribe(now time.Time) { c.sendObserve(now, true, c.neighbours) }

// sendObserve sends this peer's subscription, or its end, to the neighbours in the list that support Observe.
func (c *Core) sendObserve(now time.Time, end bool, list []*neighbour) {
	var to []wire.PeerID
	for _, n := range list {
		if n.supportsObserve {
			n.subscribed(now)
			to = append(to, n.id)
		}
	}
	if len(to) > 0 {
		key := message.Follow(c.secret, message.MaxRounds-c.round) // the link that proves this round
		c.effects.Add(effect.Send{To: to, Msg: &message.Observe{Observer: c.id, Round: c.round, Key: key, End: end, Txs: c.txs}})
	}
}

// SetMembers sets the number of the network's members, which decides whether the network is a full mesh. In a full
// mesh, subscriptions are not forwarded.
func (c *Core) SetMembers(n int) { c.members = n }

// SetMemberNames sets the members' peer IDs, by the short IDs in reports (message.ShortPeerID). The core keeps and
// changes the map.
func (c *Core) SetMemberNames(names map[uint64]wire.PeerID) { c.view.setNames(names, c.neighbours) }

// Announced records the height of an announced block, whose header the orderer has signed.
func (c *Core) Announced(height uint64) { c.view.top = max(c.view.top, height) }

// OnArrivals handles a neighbour's report.
func (c *Core) OnArrivals(now time.Time, from wire.PeerID, m *message.Arrivals) {
	n := c.neighbour(from)
	if n == nil {
		return
	}
	if n.permit == nil || now.Sub(n.permit.sentAt) > reportGrace {
		c.effects.Add(effect.Charge{Peer: from, Why: "reports of arrivals without a subscription"})
		return
	}
	if !n.permit.reportLimit.allow(now) {
		c.effects.Add(effect.Charge{Peer: from, Why: "more reports of arrivals than its observers can cause"})
		return
	}
	if c.id != 0 && m.Observer == c.id {
		if list := c.view.accept(now, n, m.List, c.own); len(list) > 0 {
			c.effects.Add(effect.Observed{Arrivals: list})
		}
		c.onPooled(now, n, m.Pooled)
		return
	}
	for _, o := range c.observers { // no observer matches if the neighbour has not received the end of the subscription yet
		if o.id == m.Observer && o.via != from {
			c.forwardArrivals(now, n, o, m.List)
		}
	}
}

// reportGrace is how long a neighbour may send reports after this peer has last sent it a subscription. An interrupted
// connection may deliver messages half a minute late: reports as well as the end of a subscription.
const reportGrace = subscriptionTTL + time.Minute

// rateLimit is a token bucket for a neighbour's reports. It allows four reports a second for each observer that the
// neighbour can have accepted from this peer. The burst covers the reports that an interrupted connection delivers
// after half a minute.
type rateLimit struct {
	used float64   // tokens in use; each message takes one
	at   time.Time // time of the last message
}

const (
	reportsPerSecond = float64(time.Second/reportInterval) * (maxPerNeighbour + maxDistant)
	maxBurst         = 40 * reportsPerSecond
)

// allow counts a message, and reports whether it is within the limit.
func (m *rateLimit) allow(now time.Time) bool {
	m.used = max(m.used-reportsPerSecond*now.Sub(m.at).Seconds(), 0) + 1
	m.at = now
	isAllowed := m.used <= maxBurst
	m.used = min(m.used, maxBurst)
	return isAllowed
}

// Deadline returns when Tick is due next; zero means never.
func (c *Core) Deadline() time.Time {
	return deadline.Earliest(c.renewAt, c.sendTxsAt, c.reportAt)
}

// Tick handles the deadlines that have passed.
func (c *Core) Tick(now time.Time) {
	if deadline.Due(c.renewAt, now) {
		c.renewAll(now)
	}
	if deadline.Due(c.sendTxsAt, now) {
		c.sendTxsAt, c.txsSentAt = time.Time{}, now
		if !c.renewAt.IsZero() {
			c.subscribe(now, c.neighbours...)
		}
	}
	if deadline.Due(c.reportAt, now) {
		c.sendReports(now)
	}
}

// Effects returns the effects since the last call, in order.
func (c *Core) Effects() []effect.Effect { return c.effects.Drain() }
