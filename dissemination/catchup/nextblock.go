package catchup

import (
	"cmp"
	"math"
	"slices"
	"time"

	"grapevine/dissemination/deadline"
	"grapevine/p2p/wire"
)

// nextBlockPatience is how long a peer waits for the next block while neighbours claim to have pruned it: see claimedBase. After that
// it believes nobody who claims to have the block (a guess: the time to connect to a member, and to get the largest block at minRate).
const nextBlockPatience = 90 * time.Second

// FirstAvailable detects that this peer cannot catch up, because its neighbours have deleted the next block. If most
// preferred neighbours are ahead and none of the neighbours has the next block, it returns the height of the oldest
// block that preferred neighbours still have. Otherwise it returns zero. If Progress.NextBlockLost is set, claims to have the next
// block no longer count, and unadmitted neighbours do.
func (e *Engine) FirstAvailable() uint64 {
	if e.snapshot != nil && e.snapshot.waiting { // the peer need not have the next block
		return 0
	}
	if e.nextLost {
		return e.claimedBase()
	}

	hasNextBlock := func(n *neighbour) bool { return e.isAhead(n) && n.base <= e.tip+1 }
	if slices.ContainsFunc(e.peers, hasNextBlock) {
		return 0
	}
	if lowest, lacking, preferred := e.lackingNextBlock(); 2*lacking > preferred {
		return lowest
	}
	return 0
}

// SetUnadmitted marks a neighbour that is not a member according to this peer's ledger. A missing block may have admitted it, so its claim
// to have pruned the next block counts, but only after nextBlockPatience without that block.
func (e *Engine) SetUnadmitted(now time.Time, p wire.PeerID, isUnadmitted bool) {
	if n := e.peers.get(p); n != nil && n.isUnadmitted != isUnadmitted {
		n.isUnadmitted = isUnadmitted
		e.step(now)
	}
}

// claimedBase returns the height of the oldest block of the neighbours that claim to have pruned the next block. It returns zero unless they
// include half of the preferred neighbours that are ahead, or an unadmitted one. Members cannot outvote the latter, since they may have been
// removed in a missing block. They refute its claim by sending the next block.
func (e *Engine) claimedBase() uint64 {
	lowest, lacking, _ := e.lackingNextBlock()
	ahead := 0
	for range e.counted(e.isAhead) {
		ahead++
	}
	if 2*lacking < ahead {
		lowest = 0
	}

	for _, n := range e.peers {
		if n.isUnadmitted && e.hasPrunedNextBlock(n) {
			lowest = min(cmp.Or(lowest, n.base), n.base)
		}
	}
	return lowest
}

// lackingNextBlock counts the preferred neighbours, and those among them that are ahead and have deleted the next block. Lowest is the
// height of the oldest block of the latter.
func (e *Engine) lackingNextBlock() (lowest uint64, lacking, preferred int) {
	for _, n := range e.peers {
		if !e.prefers(n) {
			continue
		}
		preferred++
		if e.hasPrunedNextBlock(n) {
			lacking++
			lowest = min(cmp.Or(lowest, n.base), n.base)
		}
	}
	return lowest, lacking, preferred
}

func (e *Engine) isAhead(n *neighbour) bool { return n.tip > e.tip }

func (e *Engine) hasPrunedNextBlock(n *neighbour) bool { return e.isAhead(n) && n.base > e.tip+1 }

// watchNextBlock measures for how long the next block has been out of reach.
func (e *Engine) watchNextBlock(now time.Time) {
	isLacking := e.claimed > 0 && e.claimedBase() > 0
	if !isLacking {
		e.lackingSince = time.Time{}
	} else if e.lackingSince.IsZero() {
		e.lackingSince, e.leastGap = now, math.MaxUint64
	}
	e.nextLost = isLacking && !now.Before(e.peers.patienceEnds(e.lackingSince, nextBlockPatience))
}

// extendPatience handles a block that most neighbours may lack. It earns its sender the time that a slow link and disk need, and not a new
// patience, or one block now and then would hold this peer for ever. It earns nothing unless the peer gains on most neighbours.
func (e *Engine) extendPatience(now time.Time, height uint64, bytes int) {
	if e.lackingSince.IsZero() {
		return
	}
	if gap := max(e.medianTip(), height) - height; gap < e.leastGap {
		e.leastGap = gap
		e.lackingSince = deadline.Earliest(now, e.lackingSince.Add(time.Second/10+slowLinkTime(bytes)))
	}
}

// patienceEnds returns when a wait for a block ends. Answers that are still arriving postpone that, but only until they end.
func (l peerList) patienceEnds(since time.Time, patience time.Duration) time.Time {
	for _, n := range l {
		if r := n.request; r != nil && !r.unsettled {
			patience += slowLinkTime(r.bytes)
		}
	}
	return since.Add(patience)
}

// slowLinkTime returns how long bytes take at a quarter of minRate.
func slowLinkTime(bytes int) time.Duration { return time.Duration(bytes) * 4 * time.Second / minRate }

// nextBlockDeadline returns when the next block counts as lost; the zero time means never.
func (e *Engine) nextBlockDeadline() time.Time {
	if e.lackingSince.IsZero() || e.nextLost {
		return time.Time{}
	}
	return e.peers.patienceEnds(e.lackingSince, nextBlockPatience)
}
