// Package tuning has the values that several cores of dissemination share.
//
// The package is for those cores.
package tuning

import "time"

// What a peer assumes about a link that it has not measured.
const (
	// RoundTrip is the round-trip time of a wide-area link (a guess). A peer also waits so long for what several neighbours send.
	RoundTrip = 100 * time.Millisecond
	// UplinkRate is the rate of an uplink in bytes a second: 50 Mbit/s (a guess).
	UplinkRate = 50e6 / 8
)

// The limits of a request for blocks or transactions.
const (
	// MaxTimeoutGrowth is the maximum time-out as a multiple of the initial one.
	MaxTimeoutGrowth = 16
	// LateAnswerTTL is how long an answer is still expected after its time-out (a guess). No request is lost while its connection is
	// up, and a peer that cannot serve a request refuses it. A repeated request would only make a slow link carry the answer twice.
	// The limit is needed only for faulty peers, which neither answer nor refuse.
	LateAnswerTTL = 10 * time.Minute
)

const (
	// StreamGap is the longest interval between the blocks of a stream (a guess). In a stream, bytes matter more than the latency of
	// a single block, and the next block soon reveals a gap.
	StreamGap = 500 * time.Millisecond
	// DoubtedBlocks is the number of blocks that a producer sends with parity after many pools have lacked a block's transactions
	// (a guess). The cause may be a faulty origin that sends its transactions only to the producer.
	DoubtedBlocks = 32
)
