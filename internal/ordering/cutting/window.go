package cutting

import (
	"math"
	"time"
)

const (
	// RoundMargin is how much longer the default time-out of a round is than the time for which a leader collects transactions. It
	// suffices for a block of 1 MiB at 50 Mbit/s, three delays of 50 ms and two syncs.
	RoundMargin = 700 * time.Millisecond
	// MaxWatchedBytes is the size of a batch that the leader must commit within 1.5 time-outs, and so the least throughput of a faulty one.
	// It is what one message carries. A larger batch would get correct leaders on slow links replaced.
	MaxWatchedBytes = 60 << 10
)

// Window limits the blocks of a BFT leader to what its links deliver within the round time-out. Without it, any member could have
// correct leaders replaced, by giving them a backlog that only they hold. The zero value sets no limit.
type Window struct {
	isLimited bool
	bytes     float64
	flights   flights
}

// Limit returns the largest body that the next block should have. The watched batches of all orderers always fit.
func (w *Window) Limit(orderers int) int {
	if !w.isLimited {
		return math.MaxInt
	}
	return max(orderers*MaxWatchedBytes, int(min(w.bytes, math.MaxInt32)))
}

// Cut records that this orderer has proposed a block.
func (w *Window) Cut(now time.Time, height uint64, bodyBytes int) {
	w.flights.cut(now, height, bodyBytes)
}

// Appended records the height of the ledger. A block may take two thirds of the time-out, since the watch against censorship allows for
// two blocks in one and a half. The estimate assumes that all of a block's time grows with its size, and so errs on the small side.
func (w *Window) Appended(now time.Time, height uint64, timeout time.Duration) {
	for b := range w.flights.appended(height) {
		took, allowed := max(now.Sub(b.cutAt), 1), timeout*2/3
		if fits := float64(b.bytes) * float64(allowed) / float64(took); took > allowed {
			w.isLimited, w.bytes = true, fits
		} else {
			w.bytes = max(w.bytes, fits)
		}
	}
}

// RoundChanged makes the next block small. The last leader may have failed by its block's size, and a new leader sends its first block to
// each orderer itself.
func (w *Window) RoundChanged() { *w = Window{isLimited: true} }
