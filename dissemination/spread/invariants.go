package spread

import (
	"cmp"
	"slices"

	"grapevine/internal/hooks/invariants"
	"grapevine/p2p/wire"
)

func init() {
	invariants.Spread = func(core any) error { return checkInvariants(core.(*Spreader)) }
}

// checkInvariants returns an error that names a broken invariant. Only tests and the event world call it.
func checkInvariants(s *Spreader) error {
	if err := invariants.Check(s, neighboursAreIndexed, blocksAreIndexed, forestsAreIndexed, batchesHaveTheirSource); err != nil {
		return err // the other checks rely on these
	}

	return cmp.Or(
		invariants.Check(s, unwatchedBlocksAreIdle, blocksNameOnlyNeighbours, earlyBytesAreSummed, earlyBytesAreBounded),
		invariants.Check(s, windowBytesAreSummed, relayBytesAreSummed, pendingLeavesAreCounted, childrenAreBounded),
		invariants.CheckEach(s.timed, symbolsAreCounted, sufficientPartsAreRebuilt, onlyHeldLeavesAreRelayed),
		invariants.CheckEach(s.timed, onlyMissingLeavesAreRequested, noLeafIsRequestedTwice, pendingRequestsAwaitMissingLeaves),
		invariants.CheckEach(s.forests, parentsMatchLinks, childrenMatchLinks, childrenAreCounted, noParentIsAChild),
		invariants.CheckEach(s.forests, routesMatchLatencies, movesAwaitConfirmation, handoversHaveADeadline),
	)
}

func isNeighbour(v *view, n *neighbour) bool { return v.byID[n.id] == n }

// Neighbours and blocks.

func neighboursAreIndexed(s *Spreader) bool {
	isSorted := invariants.Ordered(s.peers, func(a, b *neighbour) bool { return a.id < b.id })
	return isSorted && invariants.Indexed(s.peers, s.byID, func(n *neighbour) wire.PeerID { return n.id })
}

func blocksAreIndexed(s *Spreader) bool {
	isNoHigher := func(a, b *entry) bool { return a.block.Height <= b.block.Height }
	areSorted := invariants.Ordered(s.byHeight, isNoHigher) && invariants.Ordered(s.timed, isNoHigher)
	timedAreKnown := invariants.All(s.timed, func(b *entry) bool { return s.entry(b.block.ID) == b })
	return areSorted && timedAreKnown && invariants.Indexed(s.byHeight, s.blocks, func(b *entry) uint64 { return b.block.ShortID() })
}

// Deadline and Tick look only at view.timed, so no other block may wait for anything.
func unwatchedBlocksAreIdle(s *Spreader) bool {
	return invariants.All(s.byHeight, func(b *entry) bool {
		isIdle := b.body.complete && b.deadline().IsZero()
		return isIdle || slices.Contains(s.timed, b)
	})
}

// Requests, offers and needs end with their connection.
func blocksNameOnlyNeighbours(s *Spreader) bool {
	isFromNeighbour := func(x neighbourLeaves) bool { return isNeighbour(s.view, x.from) }
	return invariants.All(s.byHeight, func(b *entry) bool {
		return invariants.All(b.retry.open, func(req *request) bool { return s.byID[req.to] != nil }) &&
			invariants.All(b.pending, func(req *pendingRequest) bool { return isFromNeighbour(req.neighbourLeaves) }) &&
			invariants.All(b.repair.offers, isFromNeighbour) &&
			invariants.All(b.repair.needs, isFromNeighbour)
	})
}

func earlyBytesAreSummed(s *Spreader) bool {
	byNeighbour := map[*neighbour]int{}
	for _, x := range s.early.list {
		byNeighbour[x.from] += x.size()
	}

	return s.early.bytes == invariants.Sum(s.early.list, earlyShards.size) &&
		s.early.bytes == invariants.Sum(s.peers, func(n *neighbour) int { return n.earlyBytes }) &&
		invariants.All(s.peers, func(n *neighbour) bool { return n.earlyBytes == byNeighbour[n] })
}

func earlyBytesAreBounded(s *Spreader) bool {
	return s.early.bytes <= maxEarlyBytes && invariants.All(s.peers, func(n *neighbour) bool { return n.earlyBytes <= maxEarlyPerPeer })
}

// The leaves of a block.

// holdsForParts reports whether a condition holds for both parts of a block.
func holdsForParts(b *entry, holds func(*codedPart) bool) bool { return holds(b.list) && holds(b.body) }

// A symbol counts once, whether the pool has it, a shard has brought it, or both.
func symbolsAreCounted(b *entry) bool {
	return holdsForParts(b, func(c *codedPart) bool {
		symbols := c.pooled.count()
		c.received.each(func(leaf int) { symbols += c.missingSymbols(leaf) })
		return c.symbols == symbols
	})
}

func sufficientPartsAreRebuilt(b *entry) bool {
	return holdsForParts(b, func(c *codedPart) bool { return c.symbols < c.geometry.Data || c.rebuilding || c.complete })
}

func onlyHeldLeavesAreRelayed(b *entry) bool {
	return holdsForParts(b, func(c *codedPart) bool { return c.complete || countShared(c.relayed, c.received) == c.relayed.count() })
}

// countShared returns how many leaves two sets have in common.
func countShared(a, b bitset) (shared int) {
	for i := range a {
		shared += bitset{a[i] & b[i]}.count()
	}
	return shared
}

func onlyMissingLeavesAreRequested(b *entry) bool {
	return invariants.All(b.retry.open, func(req *request) bool {
		return !b.body.complete && countShared(req.leaves, b.part(req.part).received) == 0
	})
}

// Only a rescue requests leaves that another open request has.
func noLeafIsRequestedTwice(b *entry) bool {
	overlap := func(x, y *request) bool { return x.part == y.part && countShared(x.leaves, y.leaves) > 0 }
	return b.rescue.asked > 0 || invariants.Distinct(b.retry.open, overlap)
}

// A neighbour has one pending request for each part, and has been sent all of it that this peer has.
func pendingRequestsAwaitMissingLeaves(b *entry) bool {
	isRepeated := func(x, y *pendingRequest) bool { return x.from == y.from && x.part == y.part }
	return invariants.Distinct(b.pending, isRepeated) && invariants.All(b.pending, func(req *pendingRequest) bool {
		c := b.part(req.part)
		return !c.complete && req.leaves.count() > 0 && countShared(req.leaves, c.received) == 0
	})
}

// The producer's batches.

func unacknowledged(p *pacer) []*shardBatch { return slices.Concat(p.queue, p.inFlight) }

func batchesHaveTheirSource(s *Spreader) bool {
	return invariants.All(unacknowledged(s.pacer), func(batch *shardBatch) bool { return batch.block.source != nil })
}

func windowBytesAreSummed(s *Spreader) bool {
	bytes := 0
	for _, batch := range s.pacer.inFlight {
		if !batch.outsideWindow {
			bytes += batch.size
		}
	}
	return s.pacer.inFlightBytes == bytes
}

func relayBytesAreSummed(s *Spreader) bool {
	queued, sent := map[*neighbour]int{}, map[*neighbour]int{}
	for _, batch := range s.pacer.queue {
		queued[batch.countedAt] += batch.size
	}
	for _, batch := range s.pacer.inFlight {
		sent[batch.countedAt] += batch.size
	}

	return invariants.All(s.peers, func(n *neighbour) bool {
		return n.relay.sentBytes == sent[n] && n.relay.inFlightBytes == queued[n]+sent[n]
	})
}

// shardState.pending is the number of unacknowledged batches with the leaf.
func pendingLeavesAreCounted(s *Spreader) bool {
	batches := map[*shardState]int{}
	for _, batch := range unacknowledged(s.pacer) {
		batch.each(func(state *shardState) { batches[state]++ })
	}

	areCounted := func(progress *partProgress) bool {
		for i := range progress.leaves {
			if state := &progress.leaves[i]; state.pending != batches[state] {
				return false
			}
		}
		return true
	}
	return invariants.All(s.byHeight, func(b *entry) bool {
		return b.source == nil || (areCounted(b.source.list) && areCounted(b.source.body))
	})
}

// The trees.

// Each own forest has its own place in the links of each neighbour, and each block travels through a forest that exists.
func forestsAreIndexed(s *Spreader) bool {
	own := s.forests[1:]
	isSorted := s.forests[0] == s.shared && invariants.Ordered(s.forests, func(a, b *forest) bool { return a.id < b.id })
	havePlaces := invariants.All(own, func(f *forest) bool { return f.index < len(own) }) &&
		invariants.Distinct(own, func(a, b *forest) bool { return a.index == b.index }) &&
		invariants.All(s.peers, func(n *neighbour) bool { return len(n.ownLinks) == len(own) })

	return isSorted && havePlaces && invariants.All(s.byHeight, func(b *entry) bool { return slices.Contains(s.forests, b.forest) })
}

// treeLink.parentIn has exactly the stripes in which its neighbour is the parent.
func parentsMatchLinks(f *forest) bool {
	parents := 0
	for i := range f.byStripe {
		n := f.byStripe[i].parent
		if n == nil {
			continue
		}
		if !isNeighbour(f.view, n) || !f.link(n).parentIn.has(i) {
			return false
		}
		parents++
	}
	return parents == invariants.Sum(f.peers, func(n *neighbour) int { return f.link(n).parentIn.count() })
}

// treeLink.childIn has exactly the stripes in which its neighbour is a child.
func childrenMatchLinks(f *forest) bool {
	children := 0
	for i := range f.byStripe {
		for _, n := range f.byStripe[i].children {
			if !isNeighbour(f.view, n) || !f.link(n).childIn.has(i) {
				return false
			}
			children++
		}
	}
	return children == invariants.Sum(f.peers, func(n *neighbour) int { return f.link(n).childIn.count() })
}

// Only children linger, and forest.children counts the others.
func childrenAreCounted(f *forest) bool {
	lasting := invariants.Sum(f.peers, func(n *neighbour) int { return (f.link(n).childIn &^ f.link(n).lingering).count() })
	return f.children == lasting && invariants.All(f.peers, func(n *neighbour) bool { return f.link(n).lingering&^f.link(n).childIn == 0 })
}

// A producer may also have assigned stripes as a stand-in.
func childrenAreBounded(s *Spreader) bool {
	return invariants.All(s.forests, func(f *forest) bool {
		mayHaveStoodIn := f.isShared() && s.sender.mesh.hasProduced
		return f.children <= maxUrgentChildren || mayHaveStoodIn
	})
}

// No stripe has a loop of two peers. Only a new root may still be a child, until its Prune arrives.
func noParentIsAChild(f *forest) bool {
	return invariants.All(f.peers, func(n *neighbour) bool { return f.link(n).parentIn&f.link(n).childIn == 0 || n.id == f.root })
}

func routesMatchLatencies(f *forest) bool {
	return invariants.All(f.peers, func(n *neighbour) bool {
		link := f.link(n)
		if !link.advertised {
			return link.routes == 0
		}
		return link.routes == routesOf(&link.latencies)
	})
}

// A previous parent is kept only until the new one is confirmed, for which there is a deadline.
func movesAwaitConfirmation(f *forest) bool {
	for i := range f.byStripe {
		t, isUnconfirmed := &f.byStripe[i], f.unconfirmed.has(i)
		if isUnconfirmed && (t.parent == nil || f.confirmAt.IsZero()) {
			return false
		}
		if t.previous != nil && (!isUnconfirmed || !isNeighbour(f.view, t.previous)) {
			return false
		}
	}
	return true
}

func handoversHaveADeadline(f *forest) bool {
	isLasting := func(n *neighbour) bool { return f.link(n).lingering|f.link(n).expiring == 0 }
	return !f.handoverAt.IsZero() || invariants.All(f.peers, isLasting)
}
