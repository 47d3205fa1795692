package spread

import (
	"cmp"
	"math"
	"slices"
	"time"

	"grapevine/dissemination/deadline"
	"grapevine/dissemination/message"
	"grapevine/internal/dissemination/tuning"
	"grapevine/p2p/wire"
)

// If the network is not a full mesh, the leaves of a block are divided into stripes. Each stripe has a tree of its
// own, which consists of existing connections and remains from block to block. The orderer is the root of all trees,
// and assigns each stripe to one neighbour. Every other peer chooses a parent among its neighbours. The choice depends
// on the latency from the orderer to each neighbour, which the neighbours advertise. So no peer knows a whole tree.
// This is a distance-vector protocol whose only destination is the orderer. It avoids loops by feasible successors
// (Garcia-Luna-Aceves, "Loop-Free Routing Using Diffusing Computations", 1993, §III). SplitStream (Castro and others,
// 2003) shares the load among several trees in the same way, and Plumtree (Leitão and others, 2007) also grafts and
// prunes its tree by messages between neighbours.
//
// Each of several orderers is the root of trees of its own (forest.go). Blocks of a producer that is not the root enter
// the trees at that producer (standin.go). If a peer gets shards from a child, it relays them to its parent and to its other children,
// as in Core Based Trees (Ballardie, Francis and Crowcroft, 1993). So the producer of each block is in effect the root
// of the trees for that block. Shards reach all peers even if another peer claims to have produced the block. The
// claim only decides which peer is asked for missing shards.

const (
	stripes = message.NumStripes
	// maxChildren is the maximum number of a peer's children in one stripe, and maxAllChildren is the maximum in all
	// stripes together. On average, a peer has as many children as there are stripes. maxUrgentChildren replaces
	// maxAllChildren if a peer that finds no other parent asks to become a child (a guess). If many peers are silent, the
	// others have too little room otherwise.
	maxChildren       = 64
	maxAllChildren    = stripes * 5 / 4
	maxUrgentChildren = stripes * 7 / 4
	// maxPerNeighbour is the maximum number of stripes in which the same neighbour is this peer's child. It is also
	// the maximum number of stripes in which the same neighbour is this peer's parent (a guess). Peers with few neighbours
	// exceed it: see maxParentIn.
	maxPerNeighbour = 8
	// loadCost is the delay that each child of a peer adds to a stripe (a guess). It is half of the time that 4 KiB
	// take at 50 Mbit/s.
	loadCost = 330 * time.Microsecond
	// hopCost is the delay of a hop in addition to its latency, for a peer with as many children as there are
	// stripes.
	hopCost = stripes * loadCost
	// minRootLatency is the minimum latency of every peer except the orderer. Lower advertised latencies are false.
	minRootLatency = uint8(hopCost / message.LatencyUnit)
	// lastResortCost is the latency that makes peers prefer any other route, in units of message.LatencyUnit (a guess: more than
	// the depth of a tree). An expiring link adds it, and a stand-in for the orderer advertises it.
	lastResortCost = 64
	// dither is the maximum random delay that is added to each latency when a peer chooses a parent, so that peers
	// choose different ones among equally good parents.
	dither = 10 * time.Millisecond
	// convergenceTime is how long a change of a tree takes to show in the neighbours' advertisements (a guess: some round trips).
	// For so long a neighbour that has refused a stripe is not asked for it again, and the peers below a lost parent may advertise
	// latencies that depend on it.
	convergenceTime = 500 * time.Millisecond
	// excludedBlocks is the number of blocks for which a neighbour is excluded as a parent after it has advertised a
	// stripe and sent nothing (a guess).
	excludedBlocks = 50
	// refuseChildrenAfter is the delay after which a peer that has produced a block begins to refuse children (a
	// guess). By then other peers have the block. A peer refuses children while it produces more than one in
	// producerShare blocks. So fewer than producerShare peers refuse children at any time.
	refuseChildrenAfter = time.Second
	producerShare       = 16
)

// tree is this peer's state in the tree of one stripe.
type tree struct {
	parent   *neighbour // nil: none
	latency  uint8      // from the root to this peer, in units of message.LatencyUnit; NoRoute: the stripe does not reach this peer
	children []*neighbour

	previous  *neighbour // the parent before a move to a better one, until the move is confirmed; nil: none
	confirmAt time.Time  // if the stripe is in forest.unconfirmed: when the parent's refusal would have arrived

	feasible      uint8     // latency before the parent was lost: only neighbours with a lower latency may be the next parent
	feasibleSince time.Time // when the parent was lost
	beforeRise    uint8     // the advertised latency before it rose steeply
	risenAt       time.Time // when it did
	urgentAt      time.Time // from when a full neighbour is asked to be the parent; zero: the last candidate had room
}

// treeLink is the state of the link to a neighbour in the trees of one forest.
type treeLink struct {
	latencies      message.Latencies // as advertised by the neighbour
	routes         stripeSet         // stripes for which latencies has a route
	earliest       uint8             // the first of the stripes with the lowest latency
	untold         news
	tried          stripeSet // stripes that this peer has tried to move to the neighbour, at their current latencies
	displaced      int       // number of children that the neighbour has displaced
	displacedUntil time.Time // when displaced expires
	children       int       // number of the neighbour's children in all stripes, as advertised
	childIn        stripeSet // stripes in which the neighbour is this peer's child
	parentIn       stripeSet // stripes in which the neighbour is this peer's parent
	refused        stripeSet // stripes that the neighbour has refused
	refusedUntil   time.Time // when refused expires
	excludedUntil  uint64    // height below which the neighbour is not chosen as a parent
	// assigned has the latencies that this peer, as a root, last sent to the neighbour; nil: none.
	assigned   *message.Latencies
	advertised bool // the neighbour has advertised its latencies
	handover
}

// distance returns the one-way latency to the neighbour.
func (n *neighbour) distance() time.Duration { return cmp.Or(n.latency, tuning.RoundTrip/2) }

// SetPath sets the statistics of the connection to a neighbour.
func (s *Spreader) SetPath(p wire.PeerID, path wire.Path) {
	if n, latency := s.byID[p], path.Delay; n != nil && latency > 0 {
		n.latency, n.relay.path = latency, path
		s.requester.noteLatency(latency)
		n.relay.minRTT, n.relay.rttKnown = 2*latency, true
	}
}

// isRootOrderer reports whether this peer is the orderer at the root of a forest. Other peers can produce blocks, too.
func (f *forest) isRootOrderer() bool { return f.cfg.Self == f.root }

// leaveTrees removes a neighbour from all trees.
func (f *forest) leaveTrees(now time.Time, n *neighbour) {
	for i := range f.byStripe {
		t := &f.byStripe[i]
		if t.previous == n {
			t.previous = nil
		}
		if t.parent == n && !f.revertMove(now, i) {
			f.loseParent(now, i)
			f.beginImproving(now)
		}
		f.removeChild(i, n)
	}
	if f.isRootOrderer() {
		f.scheduleAdvertise(now)
	}
}

// removeChild removes a child from a stripe's tree.
func (f *forest) removeChild(stripe int, n *neighbour) {
	t := &f.byStripe[stripe]
	if i := slices.Index(t.children, n); i >= 0 {
		t.children = slices.Delete(t.children, i, i+1)
		link := f.link(n)
		if !link.lingering.has(stripe) {
			f.children--
		}
		link.childIn &^= 1 << stripe
		link.lingering &^= 1 << stripe
	}
}

// loseParent removes the parent of a stripe, and schedules the choice of another one.
func (f *forest) loseParent(now time.Time, stripe int) {
	t := &f.byStripe[stripe]
	if t.latency == message.NoRoute && t.parent == nil {
		return
	}
	if f.advertised.Latencies[stripe] != message.NoRoute || t.isStandInRoot() { // there may be peers below this peer
		t.feasible, t.feasibleSince = min(t.latency, f.advertised.Latencies[stripe]), now
	}
	f.prunePrevious(stripe)
	f.unconfirmed &^= 1 << stripe
	if t.parent != nil {
		f.link(t.parent).parentIn &^= 1 << stripe
	}
	t.parent, t.latency = nil, message.NoRoute
	f.scheduleAdvertise(now)
	f.scheduleGrow(now)
}

// scheduleGrow makes Tick choose missing parents soon.
func (f *forest) scheduleGrow(now time.Time) {
	f.growAt = deadline.Earliest(f.growAt, now.Add(gatherDelay))
}

// latencyVia returns the latency that this peer would have in a stripe with the neighbour as its parent.
func (f *forest) latencyVia(n *neighbour, stripe int) uint8 {
	latency := f.link(n).latencies[stripe]
	if latency == message.NoRoute {
		return message.NoRoute
	}
	hop := (n.distance() + hopCost + message.LatencyUnit - 1) / message.LatencyUnit // rounded up
	if f.link(n).expiring.has(stripe) {
		return uint8(min(int(latency)+int(hop)+lastResortCost, message.NoRoute-1))
	}
	return uint8(min(int(latency)+int(hop), message.NoRoute))
}

// OnStripes handles the latencies that a neighbour advertises.
func (s *Spreader) OnStripes(now time.Time, from wire.PeerID, m *message.Stripes) {
	n, f := s.byID[from], s.forest(m.Forest)
	if n != nil && m.Forest == math.MaxUint64 { // a report of its reach: see reach.go
		n.reach = m.Children
	} else if n != nil && f != nil && f.includes(n) { // an honest neighbour at another height may know other orderers
		f.onStripes(now, n, m)
	}
}

// onStripes applies a neighbour's advertisement.
func (f *forest) onStripes(now time.Time, n *neighbour, m *message.Stripes) {
	if m.Resend {
		f.link(n).assigned = nil
		f.announceStripes(now, n)
	}
	if f.isRootOrderer() {
		return
	}
	link := f.link(n)
	link.update(m)
	if link.mustBeTold(routesOf(&f.advertised.Latencies)) {
		f.scheduleAdvertise(now)
	}
	f.followNeighbour(now, n)
	f.scheduleGrow(now)
}

// followNeighbour applies a neighbour's latencies to the stripes in which it is the parent, or which it assigns as the root.
func (f *forest) followNeighbour(now time.Time, n *neighbour) {
	link, isRoot := f.link(n), n.id == f.root
	if isRoot && !n.isLeaving() {
		link.expiring &= link.routes // these handovers are over, and the orderer may assign the stripes again
	}
	for i := range stripes {
		if isRoot && (link.routes &^ link.parentIn &^ link.expiring).has(i) {
			f.acceptAssignment(now, i, n)
		}
		if !link.parentIn.has(i) { // does not look at the tree: most neighbours are no parents, and the trees have several KiB
			continue
		}
		t := &f.byStripe[i]
		if latency := f.latencyVia(n, i); latency == message.NoRoute {
			f.pruneParent(now, i)
			f.beginImproving(now)
		} else if t.latency != latency {
			if isSteepRise(t.latency, latency) {
				f.beginImproving(now)
			}
			t.latency = latency
			f.scheduleAdvertise(now)
		}
	}
}

// acceptAssignment makes the orderer the parent of a stripe. The previous parent still delivers the blocks that are under way.
func (f *forest) acceptAssignment(now time.Time, stripe int, root *neighbour) {
	if f.byStripe[stripe].parent != nil && len(f.byHeight) > 0 {
		f.prunePrevious(stripe)
		f.moveTo(now, stripe, root)
		return
	}
	f.pruneParent(now, stripe)
	f.setParent(stripe, root)
	f.scheduleAdvertise(now)
}

// update records the neighbour's advertisement.
func (l *treeLink) update(m *message.Stripes) {
	for i := 0; l.tried>>i != 0; i++ {
		if m.Latencies[i] < l.latencies[i] {
			l.tried &^= 1 << i
		}
	}
	l.latencies, l.routes, l.children, l.advertised = m.Latencies, routesOf(&m.Latencies), m.Children, true
	l.earliest = uint8(slices.Index(m.Latencies[:], slices.Min(m.Latencies[:])))
}

// pruneParent removes the parent of a stripe, and sends a Prune to it.
func (f *forest) pruneParent(now time.Time, stripe int) {
	if p := f.byStripe[stripe].parent; p != nil {
		if p.id != f.root {
			f.effects.Send(p.id, &message.Graft{Forest: f.id, Prune: 1 << stripe})
		}
		f.loseParent(now, stripe)
	}
}

// setParent sets the parent of a stripe that has none.
func (f *forest) setParent(stripe int, n *neighbour) {
	t := &f.byStripe[stripe]
	t.parent, t.latency = n, f.latencyVia(n, stripe)
	t.feasible = message.NoRoute
	f.link(n).parentIn |= 1 << stripe
}

// OnGraft handles a neighbour's request to become a child in some stripes, and to prune the link in others. Both the
// parent and the child can prune a link.
func (s *Spreader) OnGraft(now time.Time, from wire.PeerID, m *message.Graft) {
	n, f := s.byID[from], s.forest(m.Forest)
	if n == nil || f == nil || !f.includes(n) {
		return
	}
	if set := stripeSet(m.Expiring); set == message.AllStripes {
		s.expireConnection(now, n)
	} else {
		f.onExpiring(now, n, set&f.link(n).parentIn)
	}
	f.onGraft(now, n, m)
}

// onGraft adds and removes the links to a neighbour that a Graft names.
func (f *forest) onGraft(now time.Time, n *neighbour, m *message.Graft) {
	if m.Prune != 0 && f.isRootOrderer() {
		f.scheduleAdvertise(now)
	}
	refused := uint64(0)
	for i := range stripes {
		t := &f.byStripe[i]
		switch {
		case stripeSet(m.Prune).has(i):
			f.removeChild(i, n)
			if t.previous == n {
				t.previous = nil
			}
			if t.parent == n && !f.revertMove(now, i) {
				if !f.link(n).refusedUntil.After(now) {
					f.link(n).refused, f.link(n).refusedUntil = 0, now.Add(convergenceTime)
				}
				f.link(n).refused |= 1 << i
				f.loseParent(now, i)
			}
		case !stripeSet(m.Stripes).has(i) || slices.Contains(t.children, n): // nothing to do
		case !f.acceptsChild(now, i, n, m.Urgent):
			refused |= 1 << i
		default:
			t.children = append(t.children, n)
			f.link(n).childIn |= 1 << i
			f.children++
			f.scheduleAdvertise(now)
		}
	}
	if refused != 0 {
		f.effects.Send(n.id, &message.Graft{Forest: f.id, Prune: refused})
	}
}

// acceptsChild reports whether this peer accepts a neighbour as a child in a stripe. Urgent means that the neighbour
// finds no parent with room.
func (f *forest) acceptsChild(now time.Time, stripe int, n *neighbour, urgent bool) bool {
	if f.isRootOrderer() || f.cfg.PullOnly || f.refusesChildren {
		return false
	}
	t, limit := &f.byStripe[stripe], maxAllChildren
	if urgent {
		limit = maxUrgentChildren
	}
	receivesStripe := t.latency != message.NoRoute && t.parent != n && t.previous != n
	isWithinLimits := len(t.children) < maxChildren && f.link(n).childIn.count() < f.maxChildIn(urgent)
	return receivesStripe && isWithinLimits && (f.children < limit || f.displaceChild(now, stripe, n))
}
