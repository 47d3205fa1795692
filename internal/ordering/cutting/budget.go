package cutting

import (
	"time"

	"grapevine/block"
)

// Transactions expire by height, so that a faster chain gives them less time. Clients give a transaction at least half of max_lifetime.
// The budget makes so many blocks last as long as they do in a network with the reference values, or with its own max_lifetime if that is
// lower: 17 minutes by default, and half an hour for nine tenths of max_lifetime.
const (
	referenceLifetime = 10_000
	referenceInterval = 200 * time.Millisecond // under a steady load, with a time-out of 300 ms
	// minSustained is the least mean interval, whatever max_lifetime allows. Each block costs every peer a sync and disk space.
	minSustained = 20 * time.Millisecond
	// maxBurst is the number of blocks that may follow each other without delay, if it is at most a tenth of max_lifetime.
	maxBurst = 1000
)

// Sustained returns the least mean interval of blocks that are not full, and how many blocks may be cut ahead of it.
func Sustained(maxLifetime uint64) (interval time.Duration, burst uint64) {
	lifetime := max(maxLifetime, 10) // as every genesis has
	burst = min(lifetime/10, maxBurst)
	span := time.Duration(min(lifetime, referenceLifetime)/2) * referenceInterval
	blocks := time.Duration(min(lifetime/2-burst, 1<<32))
	return max((span+blocks-1)/blocks, minSustained), burst
}

// budget bounds the sustained rate of blocks, by the generic cell rate algorithm (ITU-T I.371). It counts the blocks of all orderers, so
// that a new leader continues with what its predecessor has left.
type budget struct {
	started   bool
	height    uint64 // of the last block that is counted
	interval  time.Duration
	burst     uint64
	paidUntil time.Time // the algorithm's theoretical arrival time
}

// appended counts the blocks up to a tip. At the start it assumes that they have all come at the time of the tip, so that a restart gains nothing.
func (b *budget) appended(now time.Time, tip block.Tip, maxLifetime uint64) {
	b.interval, b.burst = Sustained(maxLifetime)
	at := now
	if !b.started { // later blocks count by this peer's own clock, since other orderers' clocks may be behind
		b.started = true
		at = now.Add(-min(max(now.Sub(time.Unix(0, tip.TimeNano)), 0), b.cost(b.burst)))
	}
	if tip.Height > b.height {
		b.paidUntil = later(b.paidUntil, at).Add(b.cost(min(tip.Height-b.height, b.burst)))
	}
	b.height = tip.Height
	b.paidUntil = earlier(b.paidUntil, now.Add(b.cost(b.burst))) // full blocks leave no debt
}

func (b *budget) cost(blocks uint64) time.Duration { return time.Duration(blocks) * b.interval }

// nextBlock returns the earliest time at which the rate limit allows another block.
func (b *budget) nextBlock() time.Time { return b.paidUntil.Add(b.interval - b.cost(b.burst)) }
