package catchup

import (
	"cmp"
	"slices"
	"time"

	"grapevine/p2p/wire"
)

// One neighbour cannot hold back what a peer needs. A peer cannot tell a slow neighbour from its own slow link until it has a second source.
// So the low minRate applies only to what several neighbours send together, and a sole source that is slow gets a competitor. That holds for
// push and pull, and for every kind of request. On a slow link it costs one more copy, until the peer has seen how long blocks take.

const (
	// maxHold is the time after which a request is slow: an answer of MaxBytes takes as long at 3 Mbit/s.
	maxHold = 2 * minTimeout
	// minSoleRate is the rate in bytes a second below which push and pull are slow: 4 s for the largest block with the default limits.
	minSoleRate = 1 << 20
)

// SetFaulty sets how many slow neighbours may be faulty together, so that each gets a competitor. Zero means one.
func (e *Engine) SetFaulty(n int) { e.faulty = min(n, maxRequests-1) }

// SetUrgent has no effect.
//
// Deprecated: every peer replaces a slow source. See SetFaulty.
func (e *Engine) SetUrgent(bool) {}

// Progressed records how many bytes of missing blocks push or pull has delivered. While push and pull are fast
// enough, catch-up does not fetch the blocks of a small gap, since a second copy of each block would halve the rate.
func (e *Engine) Progressed(bytes int) { e.otherBytes += bytes }

// NextProgressed is Progressed for the next block of the chain.
func (e *Engine) NextProgressed(from wire.PeerID, bytes int) {
	e.Progressed(bytes)
	if n := e.peers.get(from); n != nil {
		n.nextBytes += bytes
	}
}

// restartWait gives push and pull another gapTimeout to close a small gap.
func (e *Engine) restartWait(now time.Time) {
	e.gapSince, e.otherBytes = now, 0
	for _, n := range e.peers {
		n.nextBytes = 0
	}
}

// FetchGap ends the wait for push and pull, which cannot deliver the next block, so that Tick is due. After a restart of the only orderer,
// its last block would otherwise hold up all later ones for gapTimeout.
func (e *Engine) FetchGap(now time.Time) { e.restartWait(now.Add(-gapTimeout)) }

// isProgressing reports whether push and pull have been fast enough for gapTimeout.
func (e *Engine) isProgressing() bool {
	nextBytes := 0
	for _, n := range e.peers {
		nextBytes += n.nextBytes
	}
	if float64(nextBytes) >= minSoleRate*gapTimeout.Seconds() {
		return true
	}

	// The next block has a sole source if one neighbour has sent three quarters of what has arrived.
	isSole := func(n *neighbour) bool { return 4*n.nextBytes > 3*nextBytes }
	couldCompete := func(n *neighbour) bool { return !isSole(n) && e.isAhead(n) }
	if slices.ContainsFunc(e.peers, isSole) && slices.ContainsFunc(e.peers, couldCompete) {
		return false
	}
	return float64(e.otherBytes) >= minRate*gapTimeout.Seconds()
}

// checkHold makes a slow request a late one, if another neighbour can be asked and this peer's own link is not the cause. Otherwise the
// request is checked again after maxHold. Nothing that a neighbour does excuses that neighbour.
func (e *Engine) checkHold(now time.Time, r *request) {
	r.checkAt = now.Add(maxHold)

	couldCompete := func(n *neighbour) bool { return n.canBeAsked() && (n.tip >= r.next || r.snapshot) }
	if !slices.ContainsFunc(e.peers, couldCompete) {
		return
	}

	var other history // of the other neighbour that has sent a block last
	for _, n := range e.peers {
		if n.request != r && n.past().blockAt.After(other.blockAt) {
			other = n.past()
		}
	}
	otherWasSlowToo := now.Sub(r.sent) < 2*other.blockTook
	tooManyAreSlow := e.arriving(now, maxHold) > cmp.Or(e.faulty, 1)
	if otherWasSlowToo || tooManyAreSlow {
		return
	}

	r.resumed = true // so that it remains late
	e.markLate(now, r)
}

// arriving returns the number of requests of a minimum age whose answers share the link.
func (e *Engine) arriving(now time.Time, age time.Duration) (count int) {
	for _, n := range e.peers {
		if e.isArriving(now, n.request) && now.Sub(n.request.sent) >= age {
			count++
		}
	}
	return count
}

// isArriving reports whether there is a request whose answer uses the link. A late one does while its chunks arrive.
func (e *Engine) isArriving(now time.Time, r *request) bool {
	return r != nil && (!r.late || now.Sub(r.lastChunkAt) < max(maxHold, e.timeout))
}
