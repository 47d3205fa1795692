package catchup

import (
	"cmp"
	"slices"
	"time"

	"grapevine/dissemination/message"
	"grapevine/p2p/wire"
)

// A peer whose chain begins at a chain summary can fetch older blocks. The driver names consecutive heights, and the engine fetches
// their blocks while it is not catching up. The driver commits these blocks in ascending order, in a store of their own.

const (
	// maxBackfillRequests is the maximum number of requests for old blocks under way. Old blocks are not urgent, and must
	// not delay new ones on the same links (a guess).
	maxBackfillRequests = 2
	// maxBackfillBytes is the maximum size of old blocks that are requested or not committed yet.
	maxBackfillBytes = 8 << 20
	// MaxBackfillBlocks is the maximum number of old blocks that were received and are not committed yet.
	MaxBackfillBlocks = windowRanges * maxRangeBlocks
)

// backfill has the old blocks that the peer needs. If snapshot is not zero, the peer first needs the chain summary at this height.
type backfill struct {
	snapshot     uint64
	tip          uint64         // height of the last committed block
	last         uint64         // height of the last block to fetch
	received     map[uint64]int // sizes of received blocks that are not committed yet, by height
	bytes        int            // sum of the sizes in received
	onlyIDs      bool           // the transaction IDs of the blocks suffice
	source       wire.PeerID    // the only neighbour that is asked: see BackfillRefused; empty: none has been chosen
	waitingSince time.Time      // since when the engine has waited for neighbours without progress; zero: it does not wait for them
}

// BackfillSnapshot makes the engine request the chain summary at a height. Of the closing blocks, it needs at most the one at this height.
func (e *Engine) BackfillSnapshot(now time.Time, height uint64) {
	e.beginBackfill(now, &backfill{snapshot: height})
}

// Backfill makes the engine fetch the blocks above the height tip up to the height last.
func (e *Engine) Backfill(now time.Time, tip, last uint64) {
	e.beginBackfill(now, &backfill{tip: tip, last: last, received: map[uint64]int{}})
}

// BackfillIDs is like Backfill, but the transaction IDs of the blocks suffice. Neighbours that cannot send these are asked for the blocks.
func (e *Engine) BackfillIDs(now time.Time, tip, last uint64) {
	for _, n := range e.peers {
		n.lacksIDs = false
	}
	e.beginBackfill(now, &backfill{tip: tip, last: last, received: map[uint64]int{}, onlyIDs: true})
}

func (e *Engine) beginBackfill(now time.Time, b *backfill) {
	e.backfill, e.stalled = b, false
	e.step(now)
}

// SupportsTxIDs records that a neighbour can send the transaction IDs of blocks, also of those that it has deleted.
func (e *Engine) SupportsTxIDs(now time.Time, p wire.PeerID) {
	if n := e.peers.get(p); n != nil && !n.txIDs {
		n.txIDs = true
		e.step(now)
	}
}

// OldBlockRefused records that an old block of a neighbour is not of this peer's chain. The neighbour is not asked for some time.
func (e *Engine) OldBlockRefused(now time.Time, from wire.PeerID) {
	e.stats.Failures++
	cmp.Or(e.peers.get(from), e.former(from)).penalize(now, maxPenalty)
	e.step(now)
}

// BackfillRefused records that the blocks of the last Backfill were not all of this peer's chain. A former orderer can sign such blocks, and
// two blocks that do not fit together do not show which of them is false. So each later Backfill asks only one neighbour, chosen at
// random, and succeeds if that neighbour is honest.
func (e *Engine) BackfillRefused() { e.singleSource = true }

// BackfillCommitted records that the driver has committed the old blocks up to a height.
func (e *Engine) BackfillCommitted(now time.Time, height uint64) {
	b := e.backfill
	if b == nil {
		return
	}
	for ; b.tip < height; b.tip++ {
		b.bytes -= b.received[b.tip+1]
		delete(b.received, b.tip+1)
	}
	e.step(now)
}

// StopBackfill makes the engine fetch no more old blocks.
func (e *Engine) StopBackfill() { e.backfill, e.stalled = nil, false }

// OnBackfillSnapshot handles a valid chain summary, and reports whether it is the requested one.
func (e *Engine) OnBackfillSnapshot(from wire.PeerID, requestID uint32, height uint64) bool {
	n := e.peers.answerer(from, requestID)
	isNeeded := e.backfill != nil && e.backfill.snapshot == height
	if !isNeeded || n == nil || !n.request.expects(height) {
		return false
	}

	n.request.next++
	n.note().penalty = 0
	e.backfill = nil
	return true
}

// FirstBackfill returns the lowest height from which on neighbours can send old blocks, or zero if none can. Before the blocks, a neighbour has to
// send the chain summary at the height below.
func (e *Engine) FirstBackfill() (height uint64) {
	for _, n := range e.peers {
		first := n.base
		if first > 1 {
			first++
		}

		canSend := n.snapshots && n.answers() && e.believes(n) && first < n.tip
		isLowest := height == 0 || first < height
		if canSend && isLowest {
			height = first
		}
	}
	return height
}

// isBackfilled reports whether a height belongs to the old blocks that the peer needs.
func (e *Engine) isBackfilled(height uint64) bool {
	return e.backfill != nil && height > e.backfill.tip && height <= e.backfill.last
}

// addBackfilled records an old block. It reports whether the driver has to keep the block.
func (e *Engine) addBackfilled(height uint64, size int) bool {
	b := e.backfill
	if _, known := b.received[height]; known {
		e.stats.Duplicates++
		return false
	}
	e.stats.Blocks++
	b.received[height] = size
	b.bytes += size
	b.waitingSince = time.Time{}
	return true
}

// stepBackfill requests old blocks, unless the peer is behind.
func (e *Engine) stepBackfill(now time.Time) {
	b := e.backfill
	if b == nil {
		return
	}

	if e.standing.isBehind || e.snapshot.excludesRanges() {
		b.waitingSince = time.Time{}
		return
	}

	// Only a wait for neighbours counts towards a stall, and none for the driver.
	_, hasNext := b.received[b.tip+1]
	isDone := b.snapshot == 0 && b.tip >= b.last
	if hasNext || isDone {
		b.waitingSince = time.Time{}
	} else if b.waitingSince.IsZero() {
		b.waitingSince = now
	}

	open := e.peers.openRequests(func(r *request) bool { return r.old })
	if b.snapshot > 0 {
		e.requestOldSnapshot(now, b.snapshot, open)
		return
	}

	order := e.askable()
	if e.singleSource && !b.onlyIDs {
		order = e.keepSource(b, order)
	}
	w := wanted{
		first:    b.tip + 1,
		last:     min(b.last, b.tip+e.window()),
		received: b.received,
		room:     maxBackfillBytes - b.bytes,
		maxOpen:  maxBackfillRequests,
		onlyIDs:  b.onlyIDs,
	}
	e.requestRanges(now, w, open, order)
}

// keepSource removes all neighbours but the backfill's source from a list. It chooses another source if that one has failed.
func (e *Engine) keepSource(b *backfill, order []*neighbour) []*neighbour {
	isUnfit := func(n *neighbour) bool { return n == nil || !n.answers() || n.base > b.tip+1 || n.tip <= b.tip }
	if isUnfit(e.peers.get(b.source)) {
		b.source = ""
		if fit := slices.DeleteFunc(slices.Clone(e.peers), isUnfit); len(fit) > 0 {
			b.source = fit[e.rng.IntN(len(fit))].id
		}
	}
	return slices.DeleteFunc(order, func(n *neighbour) bool { return n.id != b.source })
}

// requestOldSnapshot requests the chain summary at a height, unless it was requested already.
func (e *Engine) requestOldSnapshot(now time.Time, height uint64, open []*request) {
	if len(open) > 0 {
		return
	}
	for _, n := range e.askable() {
		if n.snapshots && n.base <= height && n.tip >= height {
			e.send(now, n, &message.GetRange{From: height, Upto: height, MaxBytes: MaxSnapshotPage, Snapshot: true})
			return
		}
	}
}
