// Package txpace is a core that decides what the throttle for clients' transactions learns from blocks and neighbours, and when and with
// whom a peer compares its pool. It completes the cores of dissemination/txs. It is sans-IO, and not safe for concurrent use.
//
// The package is for the drivers in dissemination and testnet/events.
package txpace

import (
	"time"

	"grapevine/dissemination/txs"
)

const (
	// CheckInterval is the interval at which waiting submissions are checked again, since the throttle's window
	// also grows with time.
	CheckInterval = 25 * time.Millisecond
	// lagPollInterval is the interval at which neighbours are asked for their heights while clients submit
	// transactions to this node. It is half of the lag above which the throttle shrinks its window.
	lagPollInterval = 500 * time.Millisecond
	// minOutage is the minimum interval between two blocks that counts as an outage of the orderer. The time that
	// transactions wait because of an outage does not count as queueing delay.
	minOutage = 10 * time.Second
)

// Throttle is a txs.Throttle with the measurements that adjust it.
type Throttle struct {
	*txs.Throttle
	lastPoll      time.Time // when neighbours were last asked for their heights
	lastBlockTime time.Time // time of the last block, by its producer's clock
	resumedAt     time.Time // time of the first block after the last outage
}

// NewThrottle returns a Throttle.
func NewThrottle(now time.Time) *Throttle { return &Throttle{Throttle: txs.NewThrottle(now)} }

// OnSubmission reports whether the driver has to ask the neighbours for their heights, and to pass their lag to Behind.
func (t *Throttle) OnSubmission(now time.Time) (isPollDue bool) {
	if isPollDue = now.Sub(t.lastPoll) >= lagPollInterval; isPollDue {
		t.lastPoll = now
	}
	return isPollDue
}

// Block describes a committed block, and what it has removed from the pool.
type Block struct {
	Time      time.Time     // by its producer's clock
	CreatedAt time.Time     // Time, converted to this peer's clock
	Bytes     int           // size of its body
	Pooled    uint64        // number of its transactions that were in the pool
	Waited    time.Duration // the sum of their times in the pool
	OwnTotal  uint64        // size of all committed transactions from this peer's clients, since its start
}

// OnBlock adjusts the throttle to the commit latency of a block's transactions. All peers measure about the same latency, so that
// their windows shrink and grow together.
func (t *Throttle) OnBlock(now time.Time, b Block) {
	interval := b.Time.Sub(t.lastBlockTime)
	t.lastBlockTime = b.Time
	if interval > minOutage { // also true for the first block since the start
		t.resumedAt, interval = b.Time, 0
	}
	if b.Pooled == 0 {
		return
	}
	latency := b.Waited / time.Duration(b.Pooled) // mean commit latency
	t.ShareOf(now, b.OwnTotal, b.Bytes)
	t.Committed(now, b.OwnTotal, latency)
	// Even without load, a transaction waits for the next block, and the block takes time to arrive at this peer. The
	// rest of the latency is queueing delay, unless it was caused by an outage.
	blockLatency := max(now.Sub(b.CreatedAt), 0) // the difference is negative if the producer's clock is ahead
	base := interval + blockLatency
	t.Queued(now, min(latency-base, b.Time.Sub(t.resumedAt)), base)
}
