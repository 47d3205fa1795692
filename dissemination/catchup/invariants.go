package catchup

import (
	"cmp"

	"grapevine/internal/hooks/invariants"
	"grapevine/p2p/wire"
)

func init() {
	invariants.Catchup = func(core any) error { return checkInvariants(core.(*Engine)) }
}

// checkInvariants returns an error that names a broken invariant. Only tests and the event world call it.
func checkInvariants(e *Engine) error {
	requests := e.peers.openRequests(func(*request) bool { return true })
	return cmp.Or(
		invariants.Check(e, neighboursAreSorted, historyIsBounded, idleMeansNoDeadlines, claimsBoundTheTarget, onlyAGapMakesAPeerBehind),
		invariants.Check(e, pendingBytesAreSummed, backfillBytesAreSummed, rangesStayInTheWindow),
		invariants.Check(e, requestsAreBounded, noHeightIsRequestedTwice),
		invariants.CheckEach(requests, answersStayInTheirRange, openRequestsHaveDeadlines),
	)
}

// Neighbours and heights.

func neighboursAreSorted(e *Engine) bool {
	return invariants.Ordered(e.peers, func(a, b *neighbour) bool { return a.id < b.id })
}

func historyIsBounded(e *Engine) bool {
	return len(e.left) <= wire.UsualNeighbours+1 && len(e.unfinished) <= maxRequests
}

// Deadline ignores the neighbours of an idle engine, so none may have a request or a penalty.
func idleMeansNoDeadlines(e *Engine) bool {
	return !e.idle || invariants.All(e.peers, (*neighbour).canBeAsked)
}

func claimsBoundTheTarget(e *Engine) bool {
	isAheadOrZero := e.target == 0 || e.target > e.tip
	return isAheadOrZero && e.confirmed <= e.target && e.target <= e.claimed
}

// A peer near the tip is live, and only proven heights count as missed.
func onlyAGapMakesAPeerBehind(e *Engine) bool {
	s := &e.standing
	hasGap := s.chain > e.tip+resumeGap
	return s.chain >= e.tip && s.missedUpto <= e.proven && (hasGap || !s.isBehind)
}

// Received blocks.

// sumAbove returns the sum of some blocks' sizes, and whether all blocks are above a height.
func sumAbove(sizes map[uint64]int, tip uint64) (bytes int, areAbove bool) {
	for height, size := range sizes {
		if height <= tip {
			return 0, false
		}
		bytes += size
	}
	return bytes, true
}

func pendingBytesAreSummed(e *Engine) bool {
	bytes, areAbove := sumAbove(e.pending, e.tip)
	return areAbove && e.pendingBytes == bytes
}

func backfillBytesAreSummed(e *Engine) bool {
	if e.backfill == nil {
		return true
	}
	bytes, areAbove := sumAbove(e.backfill.received, e.backfill.tip)
	return areAbove && e.backfill.bytes == bytes
}

// The window depends on the size of recent blocks, so this is the largest one. Blocks from push and pull have no size here.
func rangesStayInTheWindow(e *Engine) bool {
	last := e.tip + windowRanges*maxRangeBlocks
	for height, size := range e.pending {
		if size > 0 && height > last {
			return false
		}
	}
	return len(e.peers.openRequests(func(r *request) bool { return !r.snapshot && r.to > last })) == 0
}

// Requests.

// timelyRanges returns the requests for old or for new blocks that have never been late. Others may have been replaced.
func timelyRanges(e *Engine, old bool) []*request {
	return e.peers.openRequests(func(r *request) bool { return r.old == old && !r.snapshot && !r.resumed })
}

func requestsAreBounded(e *Engine) bool {
	return len(timelyRanges(e, false)) <= maxRequests && len(timelyRanges(e, true)) <= maxBackfillRequests
}

func noHeightIsRequestedTwice(e *Engine) bool {
	overlap := func(a, b *request) bool { return max(a.next, b.next) <= min(a.reserved, b.reserved) }
	return invariants.Distinct(timelyRanges(e, false), overlap) && invariants.Distinct(timelyRanges(e, true), overlap)
}

func answersStayInTheirRange(r *request) bool {
	return r.from <= r.reserved && r.reserved <= r.to && r.from <= r.next && r.next <= r.to+1
}

func openRequestsHaveDeadlines(r *request) bool { return !r.deadline.IsZero() && !r.checkAt.IsZero() }
