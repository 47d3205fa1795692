package fresh

import (
	"cmp"
	"math/bits"

	"grapevine/internal/hooks/invariants"
	"grapevine/p2p/wire"
)

func init() {
	invariants.Fresh = func(core any) error { return checkInvariants(core.(*Engine)) }
}

// checkInvariants returns an error that names a broken invariant. Only tests and the event world call it.
func checkInvariants(e *Engine) error {
	return cmp.Or(
		invariants.Check(e, neighboursAreIndexed, preferredAreCounted, blocksAreIndexed, tipSeparatesBlocks, sealsAreAboveTip),
		invariants.Check(e, oneOrdererHasOneBlockPerHeight, laterBlocksFitTheRoom, historyIsBounded, blocksNameOnlyNeighbours),
		invariants.CheckEach(e.above, missingTxsAreCounted, prefillIsSummed, neighboursAreListedOnce),
		invariants.CheckEach(e.above, incompleteBlocksHaveADeadline, completeBlocksAreIdle),
		invariants.CheckEach(e.accepted, completeBlocksAreIdle),
	)
}

// Neighbours and blocks.

func neighboursAreIndexed(e *Engine) bool {
	isSorted := invariants.Ordered(e.peers, func(a, b *neighbour) bool { return a.id < b.id })
	return isSorted && invariants.Indexed(e.peers, e.byID, func(n *neighbour) wire.PeerID { return n.id })
}

func preferredAreCounted(e *Engine) bool {
	preferred := 0
	for _, n := range e.peers {
		if n.preferred {
			preferred++
		}
	}
	return e.preferred == preferred
}

// Each known block is either in view.above or in Engine.accepted, and both are sorted by height.
func blocksAreIndexed(e *Engine) bool {
	isKnown := func(b *entry) bool { return e.blocks[b.block.ID] == b }
	areKnown := invariants.All(e.above, isKnown) && invariants.All(e.accepted, isKnown)
	areSorted := invariants.Ordered(e.above, func(a, b *entry) bool { return a.block.Height <= b.block.Height }) &&
		invariants.Ordered(e.accepted, isLowerBlock)

	return areKnown && areSorted && len(e.blocks) == len(e.above)+len(e.accepted)
}

func isLowerBlock(a, b *entry) bool { return a.block.Height < b.block.Height }

// The blocks up to the tip are in the chain, and those above it are on their way.
func tipSeparatesBlocks(e *Engine) bool {
	isInChain := func(b *entry) bool {
		return b.block.Height <= e.tip.Height && (b.stage == Accepted || b.stage == Durable)
	}
	isOnItsWay := func(b *entry) bool {
		return b.block.Height > e.tip.Height && b.stage >= Gathering && b.stage <= Complete
	}
	return invariants.All(e.accepted, isInChain) && invariants.All(e.above, isOnItsWay)
}

func sealsAreAboveTip(e *Engine) bool {
	for id, seal := range e.seals {
		if seal.Block != id || seal.Height <= e.tip.Height {
			return false
		}
	}
	return true
}

func oneOrdererHasOneBlockPerHeight(e *Engine) bool {
	return e.orderers.NeedSeal || invariants.Ordered(e.above, isLowerBlock)
}

// Neighbours' blocks above the next height are within the window, and take at most Engine.room.
func laterBlocksFitTheRoom(e *Engine) bool {
	bytes := 0
	for _, b := range e.above {
		if b.isOwn || b.block.Height == e.tip.Height+1 {
			continue
		}
		if b.block.Height > e.tip.Height+Window {
			return false
		}
		bytes += e.footprint(&b.block)
	}
	return bytes <= e.room
}

func historyIsBounded(e *Engine) bool {
	return len(e.accepted) <= keptBlocks && len(e.heights.at) <= maxHeights
}

// Sources, and the requests in both directions, end with their connection.
func blocksNameOnlyNeighbours(e *Engine) bool {
	isToNeighbour := func(req *request) bool { return req == nil || e.byID[req.to] != nil }
	return invariants.All(e.above, func(b *entry) bool {
		return isToNeighbour(b.request) &&
			invariants.All(b.lateRequests, isToNeighbour) &&
			invariants.All(b.sources, func(s source) bool { return e.byID[s.peer] != nil }) &&
			invariants.All(b.pending, func(req pendingRequest) bool { return e.byID[req.peer] != nil })
	})
}

// One block.

func missingTxsAreCounted(b *entry) bool {
	if b.has == nil {
		return b.missingCount == 0
	}

	isCacheCurrent := b.missingIndexes == nil || len(b.missingIndexes) == b.missingCount
	return isCacheCurrent && b.missingCount == b.count-invariants.Sum(b.has, bits.OnesCount64)
}

func prefillIsSummed(b *entry) bool {
	p := b.prefill
	return len(p.indexes) == len(p.sizes) && p.bytes == invariants.Sum(p.sizes, func(size int) int { return size })
}

// A block has at most maxSources sources. A neighbour is at most one of them, and has at most one late and one pending request.
func neighboursAreListedOnce(b *entry) bool {
	return len(b.sources) <= maxSources &&
		invariants.Distinct(b.sources, func(x, y source) bool { return x.peer == y.peer }) &&
		invariants.Distinct(b.lateRequests, func(x, y *request) bool { return x.to == y.to }) &&
		invariants.Distinct(b.pending, func(x, y pendingRequest) bool { return x.peer == y.peer })
}

// A block that this engine has to complete has a request under way, or a time for the next one.
func incompleteBlocksHaveADeadline(b *entry) bool {
	needsRequest := !b.asShards && (b.stage == Gathering || b.stage == FetchingIDs)
	return !needsRequest || b.request != nil || !b.retryAt.IsZero()
}

// A complete block requests nothing, and has answered all requests.
func completeBlocksAreIdle(b *entry) bool {
	return !b.complete() || (b.deadline().IsZero() && len(b.lateRequests) == 0)
}
