// Package link models the links by which peers reach a network. It is a core: its callers own the packets, the clock and the
// random numbers.
//
// A packet passes the Queue of its sender's uplink, the Path between the two peers, and the Queue of its receiver's downlink.
// The path's loss is drawn last, so a lost packet has used the bandwidth of both links. The values mean what they mean in scenarios.
//
// This package is for contributors.
package link

import "time"

// DefaultQueue is the usual value of Link.Queue.
const DefaultQueue = 100 * time.Millisecond

// Link is one peer's access to the network.
type Link struct {
	Up   int64 `json:"up"`   // bits a second; zero: no limit
	Down int64 `json:"down"` // bits a second; zero: no limit
	// Latency is the one-way latency between two peers with this link. Between peers with different values it is the mean.
	Latency time.Duration `json:"latency_ns"`
	Jitter  time.Duration `json:"jitter_ns,omitzero"` // largest additional delay of a packet to the peer
	Loss    float64       `json:"loss"`               // probability that a packet to the peer is lost
	Queue   time.Duration `json:"queue_ns"`           // longest wait of a packet, in each direction
	// Side is the peer's side of a partition. The peer reaches only peers on the same side.
	Side int `json:"side"`
}

// burstBits is the size of eight full packets. A starting peer sends about as many at once, for its first handshakes.
const burstBits = 8 * 1250 * 8

// BurstTime returns how long a few full packets occupy the link's slower direction, or zero if it has no limits.
func (l Link) BurstTime() (longest time.Duration) {
	for _, rate := range []int64{l.Up, l.Down} {
		if rate > 0 {
			longest = max(longest, burstBits*time.Second/time.Duration(rate))
		}
	}
	return longest
}

// Path is what happens to the packets from one peer to another, apart from the queues.
type Path struct {
	Delay time.Duration `json:"delay_ns,omitzero"`
	Loss  float64       `json:"loss,omitzero"`
	IsCut bool          `json:"cut,omitzero"`
}

// Between returns the path from the peer with one link to the peer with another.
func Between(from, to Link) Path {
	return Path{
		Delay: (from.Latency + to.Latency) / 2,
		Loss:  to.Loss,
		IsCut: from.Side != to.Side,
	}
}

// Queue is the drop-tail queue of one direction of a link. The zero value is empty.
type Queue struct {
	emptyAt time.Duration // when the last packet has crossed the link
}

// Add offers a packet to a link with a rate in bits a second, and returns when the packet's last bit has crossed the link.
// It drops the packet, and returns false, if its first bit would wait longer than limit. Times count from any earlier instant.
func (q *Queue) Add(now time.Duration, bytes int, rate int64, limit time.Duration) (crossed time.Duration, fits bool) {
	start := max(now, q.emptyAt)
	if start-now > limit {
		return 0, false
	}

	q.emptyAt = start
	if rate > 0 {
		q.emptyAt += time.Duration(8*bytes) * time.Second / time.Duration(rate)
	}
	return q.emptyAt, true
}
