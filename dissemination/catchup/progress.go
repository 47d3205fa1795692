package catchup

// Progress describes how far a peer has caught up.
type Progress struct {
	// Target is the greatest height of the neighbours that can be asked for blocks, or zero if this peer is not behind. A false claim
	// counts only until the request has failed. Neighbours that have deleted the next blocks cannot be asked, and count only if they are
	// the majority.
	Target uint64
	// Claimed is like Target, but counts all neighbours that have deleted the next blocks. It is a reason to look for other neighbours.
	Claimed uint64
	// Joining is set while this peer looks for a snapshot at which its chain can begin, and fetches it. Snapshot is the snapshot's
	// height, or zero if no neighbour has been asked yet.
	Joining  bool
	Snapshot uint64
	// Installing is set when the driver has to install the snapshot that it keeps, and until it has done so.
	Installing bool
	// BackfillStalled is set when the engine has given up the last backfill, since no neighbour sends what it needs next.
	BackfillStalled bool
}

// Progress returns how far this peer has caught up.
func (e *Engine) Progress() Progress {
	p := Progress{Target: e.target, Claimed: e.claimed, BackfillStalled: e.stalled}
	if s := e.snapshot; s != nil && (s.waiting || s.complete) {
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
		e.idle = e.idle && n.request == nil && n.penaltyUntil.IsZero()
	}
	best = max(e.tip, e.target)
	if e.claimed > e.target && e.mostAreOutOfReach() {
		e.target = e.claimed
	}
	return best
}

// hasNextBlocks reports whether a neighbour claims to have blocks that this peer would request now.
func (e *Engine) hasNextBlocks(n *neighbour) bool {
	return n.base <= min(n.tip, e.tip+e.window()) && (e.unsettledFrom == 0 || n.base < e.unsettledFrom)
}

// mostAreOutOfReach reports whether most neighbours are ahead and have deleted the next blocks. If any neighbour is preferred, only
// preferred neighbours count.
func (e *Engine) mostAreOutOfReach() bool {
	var all, preferred struct{ count, outOfReach int }
	for i, n := range e.peers {
		isOut := 0
		if n.tip > e.tip && !e.hasNextBlocks(n) {
			isOut = 1
		}
		all.count, all.outOfReach = all.count+1, all.outOfReach+isOut
		if e.prefers(i) {
			preferred.count, preferred.outOfReach = preferred.count+1, preferred.outOfReach+isOut
		}
	}
	if preferred.count > 0 {
		all = preferred
	}
	return 2*all.outOfReach > all.count
}

// FirstAvailable detects that this peer cannot catch up, because its neighbours have deleted the next block. If most
// preferred neighbours are ahead and none of the neighbours has the next block, it returns the height of the oldest
// block that preferred neighbours still have. Otherwise it returns zero.
func (e *Engine) FirstAvailable() uint64 {
	if e.snapshot != nil && e.snapshot.waiting { // the peer need not have the next block
		return 0
	}
	lowest, ahead, preferred := uint64(0), 0, 0
	for i, n := range e.peers {
		isAhead := n.tip > e.tip
		if isAhead && n.base <= e.tip+1 { // the neighbour has the next block
			return 0
		}
		if !e.prefers(i) {
			continue
		}
		preferred++
		if isAhead {
			ahead++
			if lowest == 0 || n.base < lowest {
				lowest = n.base
			}
		}
	}
	if 2*ahead <= preferred {
		return 0
	}
	return lowest
}
