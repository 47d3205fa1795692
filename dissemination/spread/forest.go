package spread

import (
	"cmp"
	"iter"
	"maps"
	"slices"
	"time"

	"grapevine/block"
	"grapevine/dissemination/message"
	"grapevine/p2p/wire"
)

// A forest is the trees of all stripes with one orderer as their root. Each of several orderers has its own forest, which
// all peers keep up whether or not the orderer leads. A block travels through the forest of the orderer that has signed it.
// So a new leader's trees are ready, and an orderer that fails, or assigns its stripes maliciously, delays only its own blocks.
// The forests do not compete for links, since one orderer leads at a time. They share no judgement of parents either: an
// orderer that withholds its block makes all parents in its forest seem unreliable.
//
// The shared forest is rooted at the first orderer. It is the only forest of a network with one orderer, and the only one that
// peers before protocol version 15 know. These peers get the shards of all forests from their parents in the shared one.

// forest is this peer's state in the trees of all stripes of one root.
type forest struct {
	*view
	shared   *forest     // nil in the shared forest
	id       uint64      // as in message.Stripes; zero: the shared forest
	index    int         // of an own forest in neighbour.ownLinks
	root     wire.PeerID // an orderer
	movedAt  uint64      // the height at which the root last changed
	byStripe [stripes]tree
	children int // number of children in all stripes together
	// refusesChildren means that this peer accepts no children, since it produces many blocks and needs its uplink to
	// send them.
	refusesChildren bool
	advertised      message.Stripes // the latest advertisement; treeLink.untold has what a neighbour lacks of it
	refreshAt       time.Time       // when to tell all neighbours what they lack; zero: nothing
	unconfirmed     stripeSet       // stripes whose new parents may still refuse them
	confirmAt       time.Time       // when to confirm the first of these; zero: none
	improveUntil    time.Time       // until when this peer looks for better parents
	improveAt       time.Time       // when it looks next; zero: not scheduled
	advertiseAt     time.Time       // when to advertise changes; zero: nothing has changed
	handoverAt      time.Time       // when endHandovers is due; zero: never
	growAt          time.Time       // when to choose parents; zero: not scheduled
	hasMoved        bool            // see isSettling
	settledAt       time.Time
}

// newForest returns a forest without routes. Shared is nil if it is the shared forest itself.
func newForest(v *view, shared *forest, id uint64) *forest {
	f := &forest{view: v, shared: shared, id: id, advertised: message.Stripes{Forest: id, Latencies: noRoutes()}}
	for i := range f.byStripe {
		f.byStripe[i].latency, f.byStripe[i].feasible = message.NoRoute, message.NoRoute
	}
	return f
}

func (f *forest) isShared() bool { return f.id == 0 }

// includes reports whether a neighbour takes part in the forest. Other neighbours would reject messages about it as malformed.
func (f *forest) includes(n *neighbour) bool { return f.isShared() || n.supportsForests }

// link returns the state of the link to a neighbour in the forest.
func (f *forest) link(n *neighbour) *treeLink {
	if f.isShared() {
		return &n.link
	}
	return &n.ownLinks[f.index]
}

// hasRoutes reports whether any stripe reaches this peer.
func (f *forest) hasRoutes() bool {
	return slices.ContainsFunc(f.byStripe[:], func(t tree) bool { return t.latency != message.NoRoute })
}

// forestID returns the ID of an orderer's own forest.
func forestID(key block.PublicKey) uint64 { return message.ShortID(block.ID(key)) }

// forest returns a forest, or nil.
func (s *Spreader) forest(id uint64) *forest {
	if i := slices.IndexFunc(s.forests, func(f *forest) bool { return f.id == id }); i >= 0 {
		return s.forests[i]
	}
	return nil
}

// forestFor returns the forest for a block that an orderer has signed. If the orderer's forest has no root, all peers choose
// the first forest that has one: the orderer may run an older release, or have failed before another one proposed its block again.
func (s *Spreader) forestFor(signer block.PublicKey) *forest {
	if f := s.forest(forestID(signer)); f != nil && f.hasRoutes() {
		return f
	}
	if i := slices.IndexFunc(s.forests, (*forest).hasRoutes); i >= 0 {
		return s.forests[i]
	}
	return s.shared
}

// canUse reports whether enough neighbours take part in a forest that its root can spread blocks through it: three quarters.
// With fewer, the shared forest is as fast, and causes fewer duplicates.
func (f *forest) canUse() bool { return 4*len(f.idsOf(f.includes)) >= 3*len(f.peers) }

// receivers yields the neighbours to which this peer sends a stripe of a forest: its children, and those of its children in
// the shared forest that know no other.
func (f *forest) receivers(stripe int) iter.Seq[*neighbour] {
	return func(yield func(*neighbour) bool) {
		for _, n := range f.byStripe[stripe].children {
			if !yield(n) {
				return
			}
		}
		if f.isShared() {
			return
		}
		for _, n := range f.shared.byStripe[stripe].children {
			if !f.includes(n) && !yield(n) {
				return
			}
		}
	}
}

// SupportsForests records that a neighbour takes part in the orderers' own forests. It then knows Graft.Expiring too.
func (s *Spreader) SupportsForests(now time.Time, p wire.PeerID) {
	if n := s.byID[p]; n != nil && !n.supportsForests {
		n.supportsForests = true
		for _, f := range s.forests[1:] {
			f.announceStripes(now, n)
		}
	}
}

// SetOrderers sets the network's orderers. The forests of those that remain are kept.
func (s *Spreader) SetOrderers(o message.Orderers) {
	s.orderers = o
	s.shared.setRoot(o.Root)
	roots := map[uint64]wire.PeerID{}
	for key, p := range o.Peers {
		if id := forestID(key); id != 0 && len(o.Peers) > 1 {
			roots[id] = max(roots[id], p) // the same at all peers, even if an orderer has made two keys with one ID
		}
	}
	for i := len(s.forests) - 1; i > 0; i-- {
		if f := s.forests[i]; roots[f.id] != f.root {
			s.removeForest(f)
		}
	}
	for _, id := range slices.Sorted(maps.Keys(roots)) {
		if s.forest(id) == nil {
			s.addForest(id, roots[id])
		}
	}
}

// addForest adds an orderer's own forest.
func (s *Spreader) addForest(id uint64, root wire.PeerID) {
	f := newForest(s.view, s.shared, id)
	f.index, f.root = len(s.forests)-1, root
	s.forests = append(s.forests, f)
	slices.SortFunc(s.forests, func(a, b *forest) int { return cmp.Compare(a.id, b.id) })
	for _, n := range s.peers {
		n.ownLinks = append(n.ownLinks, treeLink{})
	}
	f.join()
}

// removeForest removes the forest of a former orderer.
func (s *Spreader) removeForest(f *forest) {
	s.forests = slices.DeleteFunc(s.forests, func(other *forest) bool { return other == f })
	for _, other := range s.forests {
		if other.index > f.index {
			other.index--
		}
	}
	for _, n := range s.peers {
		n.ownLinks = slices.Delete(n.ownLinks, f.index, f.index+1)
	}
	for _, b := range s.byHeight {
		if b.forest == f {
			b.forest = s.shared
		}
	}
}

// SetPullOnly replaces Config.PullOnly. This peer leaves all trees, or joins them.
func (s *Spreader) SetPullOnly(on bool) {
	if on == s.cfg.PullOnly {
		return
	}

	s.cfg.PullOnly = on
	for _, f := range s.forests {
		f.leave() // the orderer may have assigned stripes to a peer that only pulls
		f.join()
	}
}

// leave forgets this peer's part in the trees. Unless the network is a full mesh, its parents and children are told.
func (f *forest) leave() {
	if !f.fullMesh() {
		to := f.idsOf(f.includes)
		f.sendAll(to, &message.Graft{Forest: f.id, Prune: message.AllStripes})
		f.sendAll(to, &message.Stripes{Forest: f.id, Latencies: noRoutes()})
	}

	for _, n := range f.peers {
		*f.link(n) = treeLink{}
	}
	empty := newForest(f.view, f.shared, f.id)
	empty.index, empty.root, empty.movedAt = f.index, f.root, f.movedAt
	*f = *empty
}

// join begins this peer's part in a forest, unless the network is a full mesh. Neighbours may have
// advertised their latencies before this peer knew the orderer or the size of the network, so it asks them again.
func (f *forest) join() {
	if f.fullMesh() || f.cfg.PullOnly {
		return
	}
	switch {
	case f.isRootOrderer() && f.children > 0: // handovers need the current time
		f.scheduleAdvertise(longAgo)
	case f.isRootOrderer():
		f.assignStripes(longAgo)
	default:
		m := f.advertised
		m.Resend = true
		f.sendAll(f.idsOf(f.includes), &m)
	}
}
