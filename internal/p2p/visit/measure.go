package visit

import (
	"context"
	"slices"
	"time"

	"github.com/quic-go/quic-go"

	"grapevine/block"
	"grapevine/internal/p2p/reach"
)

// A measurement sends one burst after the other. A burst fits into the first congestion window, so that it neither
// causes loss itself, nor takes much from a running peer.
const (
	BurstKB     = 8
	maxBursts   = 32
	measureTime = 3 * time.Second
	pings       = 3
)

// Quality describes the path to a peer. The zero value means that it is not known.
type Quality struct {
	RoundTrip   time.Duration // the shortest
	Burst       time.Duration // the median time until a burst is answered
	Sent, Lost  int           // packets; only QUIC counts them
	HasTimedOut bool          // before any burst was sent
}

// Measure visits a peer at an IP address for some seconds.
func (v Visitor) Measure(ctx context.Context, key block.PublicKey, addr string) (q Quality) {
	ctx, cancel := context.WithTimeout(ctx, InquiryTimeout)
	defer cancel()
	conn, attempt := v.enter(ctx, key, addr)
	if conn == nil {
		q.HasTimedOut = slices.Contains([]reach.Outcome{reach.Silent, reach.Mute, reach.Stalled}, attempt.Outcome)
		return q
	}
	defer conn.Close()

	for i := range pings {
		began := time.Now()
		if propose(ctx, conn.OpenStream, 0) != nil {
			q.HasTimedOut = ctx.Err() != nil
			return q
		}
		if took := time.Since(began); i == 0 || took < q.RoundTrip {
			q.RoundTrip = took
		}
	}

	var bursts []time.Duration
	for first := time.Now(); len(bursts) < maxBursts; {
		began := time.Now()
		err := propose(ctx, conn.OpenStream, BurstKB)
		bursts = append(bursts, time.Since(began))
		if err != nil || time.Since(first) > measureTime {
			break
		}
	}
	slices.Sort(bursts)
	q.Burst = bursts[len(bursts)/2]

	var c *quic.Conn
	if conn.As(&c) {
		stats := c.ConnectionStats()
		q.Sent, q.Lost = int(stats.PacketsSent), int(stats.PacketsLost)
	}
	return q
}
