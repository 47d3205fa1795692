package catchup

import (
	"iter"
	"slices"

	"grapevine/p2p/wire"
)

// Progress describes how far a peer has caught up.
type Progress struct {
	// Target is the greatest height of the neighbours that can be asked for blocks, or zero if this peer is not behind. A false claim
	// counts only until the request has failed. Neighbours that have deleted the next blocks cannot be asked, and count only if they are
	// the majority.
	Target uint64
	// Claimed is like Target, but counts all neighbours that have deleted the next blocks. It is a reason to look for other neighbours.
	Claimed uint64
	// Confirmed is the greatest height up to Target that most neighbours claim, or zero if most are not ahead. Only this height makes other
	// work wait for new blocks, since a single neighbour can renew a false claim for ever.
	Confirmed uint64
	// Behind is set while this peer gets its blocks by catch-up alone, and wants no transactions or shards pushed to it.
	Behind bool
	// NextBlockLost is set if those who claim to have the next block have not sent it for a long time: see FirstAvailable.
	NextBlockLost bool
	// Uncorroborated is set if this peer is behind according to a minority alone. Their claims may begin a search, but prove no failure.
	Uncorroborated bool
	// Joining is set while this peer looks for a chain summary at which its chain can begin, and fetches it. Snapshot is the summary's
	// height, or zero if no neighbour has been asked yet.
	Joining  bool
	Snapshot uint64
	// Installing is set when the driver has to install the chain summary that it keeps, and until it has done so.
	Installing bool
	// BackfillStalled is set when the engine has given up the last backfill, since no neighbour sends what it needs next.
	BackfillStalled bool
}

// Progress returns how far this peer has caught up.
func (e *Engine) Progress() Progress {
	p := Progress{Target: e.target, Claimed: e.claimed, Confirmed: e.confirmed, NextBlockLost: e.nextLost, BackfillStalled: e.stalled}
	p.Behind = e.standing.isBehind
	p.Uncorroborated = e.nextLost && !e.most(e.isAhead)
	if s := e.snapshot; s != nil && (s.complete || s.waiting && (!s.isNewBase || e.most(e.isAhead))) {
		p.Joining, p.Snapshot, p.Installing = true, s.requested, s.complete
	}
	return p
}

// updateTarget evaluates the neighbours' heights. It returns the greatest height of this peer and of the neighbours that can be asked
// for blocks.
func (e *Engine) updateTarget() (best uint64) {
	e.idle, e.target, e.claimed = true, 0, 0
	for _, n := range e.peers {
		if n.answers() && n.tip > e.tip {
			e.claimed = max(e.claimed, n.tip)
			if e.hasNextBlocks(n) {
				e.target = max(e.target, n.tip)
			}
		}
		e.idle = e.idle && n.request == nil && n.past().penaltyUntil.IsZero()
	}
	best = max(e.tip, e.target)
	if e.claimed > e.target && e.most(func(n *neighbour) bool { return n.tip > e.tip && !e.hasNextBlocks(n) }) {
		e.target = e.claimed
	}
	if e.confirmed = 0; e.target > 0 && e.most(e.isAhead) {
		e.confirmed = min(e.target, e.medianTip())
	}
	return best
}

// medianTip returns the greatest height that most neighbours claim. They count as in most, and there must be one.
func (e *Engine) medianTip() uint64 {
	tips := make([]uint64, 0, wire.UsualNeighbours)
	for n := range e.counted(func(*neighbour) bool { return true }) {
		tips = append(tips, n.tip)
	}
	slices.Sort(tips)
	return tips[(len(tips)-1)/2]
}

// hasNextBlocks reports whether a neighbour claims to have blocks that this peer would request now.
func (e *Engine) hasNextBlocks(n *neighbour) bool {
	return n.base <= min(n.tip, e.tip+e.window()) && (e.unsettledFrom == 0 || n.base < e.unsettledFrom)
}

// counted yields the neighbours that pass a filter. If any of them is preferred, it yields only preferred ones, so that unknown peers cannot
// delay this one by false claims.
func (e *Engine) counted(pass func(*neighbour) bool) iter.Seq[*neighbour] {
	return func(yield func(*neighbour) bool) {
		hasPreferred := slices.ContainsFunc(e.peers, func(n *neighbour) bool { return pass(n) && e.prefers(n) })
		for _, n := range e.peers {
			if pass(n) && (!hasPreferred || e.prefers(n)) && !yield(n) {
				return
			}
		}
	}
}

// most reports whether a condition holds for most of the neighbours that count.
func (e *Engine) most(holds func(*neighbour) bool) bool {
	count, holding := 0, 0
	for n := range e.counted(func(*neighbour) bool { return true }) {
		if count++; holds(n) {
			holding++
		}
	}
	return 2*holding > count
}
