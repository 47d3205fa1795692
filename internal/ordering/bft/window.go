package bft

import (
	"math"
	"time"

	"grapevine/block"
)

// window limits the blocks of a leader to what the orderers commit within the round time-out. Without it, any member
// could have correct leaders replaced, by giving them a backlog that only they hold. The zero value sets no limit.
type window struct {
	isLimited bool
	bytes     int
	lastFits  int // the size that would be in time, judging by the last block alone
	largest   int // the largest block since the last slow one
	// fixed is the commit time that no smaller limit would save, such as that of syncs and round trips. It is the
	// shortest commit time since the last block that was within the least limit.
	fixed time.Duration
}

// BlockLimit returns the largest body that this orderer's next block should have. Full is the size of a full block,
// for which the time-out is meant to suffice. A larger block needs the evidence of the last one.
func (c *Core) BlockLimit(full int) int {
	w := &c.window
	grown := w.lastFits
	if w.isLimited {
		// A block may have been quick only because the orderers had its transactions, so the next one goes half of the way.
		grown = min(grown, w.largest+(grown-w.largest)/2)
	}
	return min(w.limit(c.leastLimit()), max(full, grown))
}

// leastLimit returns the size into which the watched batches of all orderers fit.
func (c *Core) leastLimit() int {
	return len(c.set.Orderers) * MaxWatchedBytes
}

func (w *window) limit(least int) int {
	if !w.isLimited {
		return math.MaxInt
	}
	return max(w.bytes, least)
}

// committed learns from the commit time of one of this orderer's blocks. Timeout is the least time-out: if blocks
// grew with its doublings, these would give no margin.
func (w *window) committed(bytes, least int, took, timeout time.Duration) {
	// The watch against censorship allows for two blocks in one and a half time-outs. If even small blocks take
	// longer, then to shrink blocks only loses throughput, and their size may add a quarter to the time.
	allowed := max(timeout*2/3, w.fixed*5/4)

	// The estimate assumes that all of the time grows with the size, so that it never raises the limit too far.
	fits := int(min(float64(bytes)*float64(allowed)/float64(max(took, 1)), math.MaxInt32))
	w.lastFits = fits

	switch {
	case took <= allowed:
		w.bytes = max(w.bytes, fits)
		w.largest = max(w.largest, bytes)
	case bytes > block.CodedAbove: // a smaller block is not slow because of its size
		w.isLimited = true
		w.bytes = fits
		w.largest = fits
	}

	if bytes <= least || took < w.fixed {
		w.fixed = took
	}
}

// roundChanged makes the next block small. The last leader may have failed by its block's size, and a new leader sends
// its first block to each orderer itself.
func (w *window) roundChanged() {
	*w = window{isLimited: true}
}
