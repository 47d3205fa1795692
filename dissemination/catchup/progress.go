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
	// Confirmed is the greatest height up to Target that most neighbours claim, or zero if most are not ahead. It is still a claim.
	Confirmed uint64
	// ChainHeight is the height that the orderers' signatures prove, or zero if this peer has reached it. It is lower if the
	// neighbours lack those blocks too. While ranges bring blocks above the proof, it is the height of their sources.
	ChainHeight uint64
	// Behind is set while this peer does not keep up with ChainHeight. It then gets its blocks by catch-up alone, and wants no
	// transactions or shards pushed to it.
	Behind bool
	// Resuming is set while ranges still bring blocks whose transactions this peer has missed while it was behind.
	Resuming bool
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
	p := Progress{
		Target:          e.target,
		Claimed:         e.claimed,
		Confirmed:       e.confirmed,
		Behind:          e.standing.isBehind,
		Resuming:        e.tip < min(e.standing.missedUpto, e.target),
		NextBlockLost:   e.nextLost,
		Uncorroborated:  e.nextLost && !e.most(e.isAhead),
		BackfillStalled: e.stalled,
	}

	if e.standing.chain > e.tip {
		p.ChainHeight = e.standing.chain
	}
	if e.isJoining() {
		p.Joining = true
		p.Snapshot = e.snapshot.requested
		p.Installing = e.snapshot.complete
	}
	return p
}

// isJoining is Progress.Joining.
func (e *Engine) isJoining() bool {
	switch s := e.snapshot; {
	case s == nil:
		return false
	case s.complete:
		return true
	case s.isNewBase: // a minority may have begun the search
		return s.waiting && e.most(e.isAhead)
	default:
		return s.waiting
	}
}

// updateTarget evaluates the neighbours' heights. It returns the greatest height of this peer and of the neighbours that can be asked
// for blocks.
func (e *Engine) updateTarget() (best uint64) {
	e.idle = true
	e.target, e.claimed, e.confirmed = 0, 0, 0
	for _, n := range e.peers {
		e.idle = e.idle && n.canBeAsked()
		if !n.answers() || !e.isAhead(n) {
			continue
		}

		e.claimed = max(e.claimed, n.tip)
		if e.hasNextBlocks(n) {
			e.target = max(e.target, n.tip)
		}
	}
	best = max(e.tip, e.target)

	// No request can refute the height of a neighbour that has pruned the next blocks, so it takes a majority of them.
	hasPruned := func(n *neighbour) bool { return e.isAhead(n) && !e.hasNextBlocks(n) }
	if e.claimed > e.target && e.most(hasPruned) {
		e.target = e.claimed
	}

	if e.target > 0 && e.most(e.isAhead) {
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
	reachesWindow := n.base <= min(n.tip, e.tip+e.window())
	canBeChecked := e.unsettledFrom == 0 || n.base < e.unsettledFrom
	return reachesWindow && canBeChecked
}

// counted yields the neighbours that pass a filter. If any of them is preferred, it yields only preferred ones, so that unknown peers cannot
// delay this one by false claims.
func (e *Engine) counted(pass func(*neighbour) bool) iter.Seq[*neighbour] {
	return func(yield func(*neighbour) bool) {
		hasPreferred := slices.ContainsFunc(e.peers, func(n *neighbour) bool { return pass(n) && e.prefers(n) })
		for _, n := range e.peers {
			counts := pass(n) && (!hasPreferred || e.prefers(n))
			if counts && !yield(n) {
				return
			}
		}
	}
}

// most reports whether a condition holds for most of the neighbours that count.
func (e *Engine) most(holds func(*neighbour) bool) bool {
	count, holding := 0, 0
	for n := range e.counted(func(*neighbour) bool { return true }) {
		count++
		if holds(n) {
			holding++
		}
	}
	return 2*holding > count
}
