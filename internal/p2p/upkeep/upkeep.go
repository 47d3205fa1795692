// Package upkeep has the rules by which a host keeps up its connections. Package p2p and the event world both follow them.
//
// This package is for contributors.
package upkeep

import (
	"math/rand/v2"
	"time"
)

const (
	// DialTimeout is the time-out of one dial.
	DialTimeout = 15 * time.Second
	// DescribeEvery is the interval at which a host passes the current content of its own record to the membership core. The core may
	// publish changes less often.
	DescribeEvery = 5 * time.Second
	// MeshDegree is the number of neighbours to which GossipSub sends a message.
	MeshDegree = 3
)

// The delays between dials.
const (
	FirstDelay    = 500 * time.Millisecond // before the second attempt; each further delay is twice as long
	MaxEarlyDelay = 5 * time.Second        // maximum until EarlyFor has passed
	MaxDelay      = 30 * time.Second       // maximum afterwards
	EarlyFor      = time.Minute            // time after the first failure in which MaxEarlyDelay applies
)

// Backoff has the consecutive failures of the dials to one peer. The zero value has none.
type Backoff struct {
	Failures int
	Since    time.Time // of the first one
}

// Failed counts a failed dial or a lost connection, and returns the delay until the next dial.
func (b *Backoff) Failed(now time.Time, rng *rand.Rand) time.Duration {
	if b.Failures == 0 {
		b.Since = now
	}
	limit := MaxEarlyDelay
	if now.Sub(b.Since) >= EarlyFor {
		limit = MaxDelay
	}
	const maxDoublings = 10 // prevents an overflow; the delay then exceeds MaxDelay anyway
	delay := min(FirstDelay<<min(b.Failures, maxDoublings), limit)
	b.Failures++
	return delay/2 + time.Duration(rng.Int64N(int64(delay/2))) // peers that fail together must not all be dialled together
}
