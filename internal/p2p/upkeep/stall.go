package upkeep

import "time"

// The times by which a host finds a dead QUIC connection: see p2p/stall.go.
const (
	// StallSampleEvery is the interval at which a host looks at a connection, and nudges it if it is stalled.
	StallSampleEvery = time.Second
	// SilentSteps is the number of steps without any packet from the peer after which the host tries a new handshake.
	SilentSteps = 3
	// StalledSteps is the number of steps without progress after which it does so although packets arrive (a guess: on a lossy path,
	// its request may need several retransmissions).
	StalledSteps = 6
)

// StallStep returns the time in which a working connection can repair a loss. Behind a long queue that takes longer.
func StallStep(roundTrip time.Duration) time.Duration { return max(StallSampleEvery, 4*roundTrip) }

// LastChance returns how long a stalled connection has for an acknowledgement once a new handshake has succeeded.
func LastChance(roundTrip time.Duration) time.Duration {
	const ackDelay = 100 * time.Millisecond // QUIC's 25 ms, and a busy processor
	return 2*roundTrip + ackDelay
}
