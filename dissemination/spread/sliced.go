package spread

import (
	"slices"
	"time"

	"grapevine/dissemination/deadline"
	"grapevine/dissemination/effect"
	"grapevine/dissemination/message"
)

// Under load, relays bring each transaction to all peers as slices, and a block needs only its ID list. What a pool lacks
// when the list arrives is then on its way, and parity or a request would make the link carry it twice. So the producer
// plans no parity for sliced transactions, and a receiver waits for them before it repairs the block.

// poolWait is the state of a block that waits for sliced transactions.
type poolWait struct {
	until     time.Time // zero: no slices are expected
	rematchAt time.Time // zero: the driver is looking at the pool
}

// SetSliceWait sets the function that returns how long a new block waits for transactions that are on their way as slices.
func (s *Spreader) SetSliceWait(wait func(now time.Time) time.Duration) {
	s.requester.sliceWait = wait
}

// AwaitsSlices reports whether a block at a height waits for such transactions.
func (s *Spreader) AwaitsSlices(now time.Time, height uint64) bool {
	return slices.ContainsFunc(s.timed, func(b *entry) bool {
		return b.block.Height == height && now.Before(b.poolWait.until)
	})
}

// noteMatched is called whenever the driver has matched the ID list of a block against the pool.
func (q *requester) noteMatched(now time.Time, b *entry) {
	isFirstMatch := !b.idListDecoded
	hasWaited := !b.poolWait.until.IsZero()
	if (isFirstMatch || hasWaited) && q.sliceWait != nil && !b.isCold() {
		b.poolWait.until = b.firstSeen.Add(q.sliceWait(now))
	}
	b.poolWait.rematchAt = now.Add(max(now.Sub(b.firstSeen)/8, pollInterval)) // the interval grows with the wait
}

// awaitPool reports whether a block still waits for the pool. It has the driver match the ID list at intervals, also after
// the wait, since a slice that is a little late still completes the block sooner than its repair does.
func (q *requester) awaitPool(now time.Time, b *entry) bool {
	w := &b.poolWait
	expectsSlices := w.until.After(b.firstSeen)
	if !expectsSlices {
		*w = poolWait{}
		return false
	}

	if deadline.Due(w.rematchAt, now) {
		w.rematchAt = time.Time{}
		q.effects.Add(effect.Rebuild{Block: b.block.ID, Part: message.PartIDList})
	}
	b.retry.checkAt = w.rematchAt

	isWaiting := now.Before(w.until)
	if isWaiting {
		b.retry.checkAt = deadline.Earliest(w.rematchAt, w.until)
		b.rescue.postpone(b.retry.checkAt)
	}
	return isWaiting
}

// trusted returns an estimate without its sliced transactions while the producer doubts that all pools get them.
func (s *sender) trusted(b *entry, unpooled Unpooled) Unpooled {
	if b.block.Height < s.doubtsSlicesUntil {
		unpooled.SlicedTxs = 0
	}
	return unpooled
}

// sendListToAll sends the ID list of a block to each neighbour, if that is faster than the trip through relays. It reports
// whether it has.
func (s *sender) sendListToAll(b *entry) bool {
	g := b.list.geometry
	latencies := make([]time.Duration, len(s.peers))
	for i, n := range s.peers {
		latencies[i] = n.latency
	}

	// A relay would upload at least one leaf for each peer too.
	extraBytes := (g.DataLeaves() - 1) * g.LeafBytes() * len(s.peers)
	if float64(extraBytes) > s.pacer.sendRate()*median(latencies).Seconds()/2 {
		return false
	}

	// The orderers go first, since the others have to wait for the seal anyway.
	to := s.idsOf(func(n *neighbour) bool { return s.orderers.Has(n.id) })
	to = append(to, s.idsOf(func(n *neighbour) bool { return !s.orderers.Has(n.id) })...)

	const level = 3 // of spans with eight leaves, as the largest ones for relays
	for leaf := 0; leaf < g.DataLeaves(); {
		span := largestSpan(g, leaf, g.DataLeaves(), level)
		s.sendAll(to, b.shardsOf(message.PartIDList, span))
		leaf += span.Leaves
	}
	return true
}
