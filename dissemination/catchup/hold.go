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
	if n := e.peer(from); n != nil {
		n.nextBytes += bytes
	}
}

// restartWait gives push and pull another gapTimeout to close a small gap.
func (e *Engine) restartWait(now time.Time) {
	e.behindSince, e.otherBytes = now, 0
	for _, n := range e.peers {
		n.nextBytes = 0
	}
}

// isProgressing reports whether push and pull have been fast enough for gapTimeout. The next block has a sole source if one neighbour has
// sent three quarters of what has arrived.
func (e *Engine) isProgressing() bool {
	const seconds = int(gapTimeout / time.Second)
	nextBytes, hasSole, hasOther := 0, false, false
	for _, n := range e.peers {
		nextBytes += n.nextBytes
	}
	for _, n := range e.peers {
		isSole := 4*n.nextBytes > 3*nextBytes
		hasSole, hasOther = hasSole || isSole, hasOther || !isSole && n.tip > e.tip
	}
	return nextBytes >= minSoleRate*seconds || e.otherBytes >= minRate*seconds && !(hasSole && hasOther)
}

// askable returns the neighbours that can be asked: preferred ones, then others, and then those that have left a request unfinished or sent
// a chain summary, which may be of no use. Within each group they take turns, also on a new connection. No answer earns a better place.
func (e *Engine) askable() (order []*neighbour) {
	for _, i := range e.rng.Perm(len(e.peers)) {
		if n := e.peers[i]; n.canBeAsked() {
			order = append(order, n)
		}
	}
	rank := func(n *neighbour) int {
		if i := slices.Index(e.unfinished, n.id); i >= 0 || !e.prefers(n) {
			return i + 2
		}
		return 0
	}
	slices.SortStableFunc(order, func(a, b *neighbour) int { return cmp.Or(rank(a)-rank(b), a.past().endedAt.Compare(b.past().endedAt)) })
	return order
}

// former returns the state of a neighbour at the end of its last connection, or the zero state. A new connection does not clear its record.
func (e *Engine) former(p wire.PeerID) *neighbour {
	if i := slices.IndexFunc(e.left, func(n *neighbour) bool { return n.id == p }); i >= 0 {
		return e.left[i]
	}
	return &neighbour{}
}

// endTurn records whether a neighbour has finished a request. The list is short, so that strangers cannot keep a preferred neighbour last.
func (e *Engine) endTurn(p wire.PeerID, isFinished bool) {
	if e.unfinished = slices.DeleteFunc(e.unfinished, func(q wire.PeerID) bool { return q == p }); !isFinished {
		e.unfinished = append(e.unfinished[max(len(e.unfinished)+1-maxRequests, 0):], p)
	}
}

// checkHold makes a slow request a late one, if another neighbour can be asked. This peer's own link is the cause if more requests are slow
// than neighbours may be faulty, or if the last block of another neighbour has taken half as long. Then the request is checked again after
// maxHold. Nothing that a neighbour does excuses that neighbour.
func (e *Engine) checkHold(now time.Time, r *request) {
	r.checkAt = now.Add(maxHold)
	hasOther, last := false, &neighbour{}
	for _, n := range e.peers {
		hasOther = hasOther || n.canBeAsked() && (n.tip >= r.next || r.snapshot)
		if n.request != r && n.past().blockAt.After(last.past().blockAt) {
			last = n
		}
	}
	if hasOther && now.Sub(r.sent) >= 2*last.past().blockTook && e.arriving(now, maxHold) <= cmp.Or(e.faulty, 1) {
		r.resumed = true // so that it remains late
		e.markLate(now, r)
	}
}

// arriving returns the number of requests of a minimum age whose answers share the link. A late one counts while its chunks arrive.
func (e *Engine) arriving(now time.Time, age time.Duration) (count int) {
	for _, n := range e.peers {
		if r := n.request; r != nil && now.Sub(r.sent) >= age && (!r.late || now.Sub(r.lastChunkAt) < max(maxHold, e.timeout)) {
			count++
		}
	}
	return count
}
