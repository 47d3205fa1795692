package spread

import (
	"time"

	"grapevine/internal/dissemination/tuning"
)

// The times that several parts of the package share.
const (
	// minTimeout is the minimum time-out of a request.
	minTimeout = 2 * tuning.RoundTrip
	// minSilence is the minimum time without new shards of a block after which a peer reports missing leaves to its
	// neighbours (a guess). The producer gets a report earlier, and can send more leaves within this time.
	minSilence = 250 * time.Millisecond
	// gatherDelay is how long a peer gathers events with a common cause before it acts on all of them (a guess: a small part of a
	// round trip). When a relay fails, for example, the reports of all peers arrive at about the same time.
	gatherDelay = 15 * time.Millisecond
	// pollInterval is the least interval at which a block that waits, for the pool or for its turn, checks again (a guess).
	pollInterval = 15 * time.Millisecond

	// targetQueueing is the queueing delay of a link that is not overloaded (a guess). The producer's window grows up to it.
	targetQueueing = 30 * time.Millisecond
	// minSlack is the minimum margin by which a shard or its acknowledgement may exceed the usual delay before it is overdue.
	minSlack = 2 * targetQueueing
	// maxQueueing is the queueing delay above which a link is overloaded, and the producer's window shrinks. CoDel drops packets
	// after this time (RFC 8289 §4.2).
	maxQueueing = 100 * time.Millisecond
)
