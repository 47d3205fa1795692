package catchup

import (
	"time"

	"grapevine/dissemination/deadline"
	"grapevine/p2p/wire"
)

// One neighbour cannot hold back the next block, whichever way it travels. A peer cannot tell a slow neighbour from its own slow link
// until it has a second source. So the low minRate applies only to what several neighbours send together, and a sole source that is not fast
// gets a competitor. On a slow link that costs one more copy.

const (
	// maxHold is the time that an answer of MaxBytes takes at 3 Mbit/s.
	maxHold = 2 * minTimeout
	// minSoleRate is the minimum rate of a sole source in bytes a second: 4 s for the largest block with the default limits.
	minSoleRate = 1 << 20
)

// SetUrgent sets whether the chain may be waiting for this peer. Such a peer replaces a slow source of the next block even if it has others.
func (e *Engine) SetUrgent(on bool) { e.isUrgent = on }

// ProgressedFrom records how many bytes of missing blocks a neighbour has delivered by push or pull. While push and pull are fast
// enough, catch-up does not fetch the blocks of a small gap, since a second copy of each block would halve the rate.
func (e *Engine) ProgressedFrom(from wire.PeerID, bytes int) {
	e.otherBytes += bytes
	if n := e.peer(from); n != nil {
		n.otherBytes += bytes
	}
}

// Progressed is like ProgressedFrom for bytes of many neighbours.
//
// Deprecated: use ProgressedFrom.
func (e *Engine) Progressed(bytes int) { e.otherBytes += bytes }

// restartWait gives push and pull another gapTimeout to close a small gap.
func (e *Engine) restartWait(now time.Time) {
	e.behindSince, e.otherBytes = now, 0
	for _, n := range e.peers {
		n.otherBytes = 0
	}
}

// isProgressing reports whether push and pull have been fast enough for gapTimeout. A source is the sole one if it has sent three quarters.
func (e *Engine) isProgressing() bool {
	hasSole, hasOther := false, false
	for _, n := range e.peers {
		isSole := 4*n.otherBytes > 3*e.otherBytes
		hasSole, hasOther = hasSole || isSole, hasOther || !isSole && n.tip > e.tip
	}
	rate := e.otherBytes / int(gapTimeout/time.Second)
	return rate >= minSoleRate || rate >= minRate && !(hasSole && hasOther)
}

// holder returns the request for the next block, and when another neighbour is asked too: maxHold after the last request. It returns nil if
// there is no such request or neighbour, or if other answers share the link.
func (e *Engine) holder() (holder *request, until time.Time) {
	if e.idle {
		return nil, time.Time{}
	}
	requests, hasOther := 0, false
	for _, n := range e.peers {
		hasOther = hasOther || n.canBeAsked() && n.tip > e.tip && n.base <= e.tip+1
		r := n.request
		if r == nil || r.old || r.snapshot {
			continue
		}
		if requests++; r.late {
			continue
		}
		if r.next == e.tip+1 && r.next <= r.to {
			holder = r
		}
		if at := r.sent.Add(maxHold); at.After(until) {
			until = at
		}
	}
	if holder == nil || !hasOther || requests > 1 && !e.isUrgent {
		return nil, time.Time{}
	}
	return holder, until
}

// holdDeadline returns when endHold is due; the zero time means never.
func (e *Engine) holdDeadline() time.Time {
	_, until := e.holder()
	return until
}

// endHold makes the request for the next block a late one, if that is due.
func (e *Engine) endHold(now time.Time) {
	if r, until := e.holder(); deadline.Due(until, now) {
		r.resumed = true // so that it remains late
		e.markLate(now, r)
	}
}
