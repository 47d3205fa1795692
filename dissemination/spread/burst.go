package spread

import (
	"slices"
	"time"

	"grapevine/internal/dissemination/tuning"
)

const (
	// probeBytes is the size of a burst. One of less than half this size measures mostly the announcements before it.
	probeBytes = 64 << 10
	// In stripes few relays get the burst, and their acknowledgements wait behind the shards that they relay. A short
	// burst would therefore underestimate the rate.
	stripesProbeBytes = 2 * probeBytes
)

// burst measures the rate of the uplink with batches that leave at the same moment. Each block begins with one. So a wrong estimate
// lasts for one block, and delays no block that fits into a burst.
type burst struct {
	bytes, acked int
	samples      []burstSample
	longest      time.Duration // wait of the samples
	proven       float64       // the highest rate at which the acknowledged bytes have arrived
}

// burstSample is the measurement of one batch of a burst.
type burstSample struct {
	ahead, bytes int           // of the burst before the batch, and of the batch
	wait         time.Duration // how much longer the acknowledgement took than the relay's minimum round-trip time
}

// estimate adds a sample, and returns the new estimate of the rate.
//
// Whatever else delays acknowledgements, the uplink is at least as fast as they arrive. Two thirds of the bytes count for this proven rate, so that
// a third of the relays, by acknowledging early or late, at most double it or lower it by a third. The estimate stays above the proven rate, and
// within maxUnproven times it. But lost packets also delay acknowledgements, so that only the slope takes the estimate below tuning.UplinkRate.
func (b *burst) estimate(rate float64, sample burstSample) float64 {
	const maxUnproven = 4
	b.samples = append(b.samples, sample)
	b.acked, b.longest = b.acked+sample.bytes, max(b.longest, sample.wait, time.Millisecond) // round-trip times are no more precise
	if 3*b.acked < 2*b.bytes {
		return rate
	}
	b.proven = max(b.proven, float64(b.acked)/b.longest.Seconds())
	if b.bytes < probeBytes/2 { // it can only refute a low estimate
		return max(rate, min(b.proven, tuning.UplinkRate))
	}
	limit := max(min(rate, tuning.UplinkRate), maxUnproven*b.proven)
	if slope := b.slope(); slope*limit >= 1 {
		rate = 1 / slope
	} else if slope > 0 { // it explains too little of the waits to justify more than the initial guess
		rate = max(rate, tuning.UplinkRate)
	}
	return min(max(rate, b.proven), limit)
}

// slope returns how many seconds a batch waits for each byte ahead of it. This is the median slope of all pairs of samples (Theil–Sen
// estimator), which is robust against lost and late batches. The result is zero if a fifth of the slopes is not positive: then the uplink
// serves its connections in turn, or the waits depend mostly on the unknown distances of the relays.
func (b *burst) slope() float64 {
	const minPairs = 12
	var slopes []float64
	for i, x := range b.samples {
		for _, y := range b.samples[:i] {
			if bytes := x.ahead - y.ahead; max(bytes, -bytes) > probeBytes/8 { // batches close to each other differ too little
				slopes = append(slopes, (x.wait-y.wait).Seconds()/float64(bytes))
			}
		}
	}

	slices.Sort(slopes)
	if len(slopes) < minPairs || slopes[len(slopes)/5] <= 0 {
		return 0
	}
	return slopes[len(slopes)/2]
}

// delivery measures the rate at which the relays acknowledge the batches of a block. An uplink that serves its
// connections in turn gives a burst no slope. But while packets queue there, this is its rate.
type delivery struct {
	firstAckAt time.Time
	bytes      int // acknowledged since then
}

func (d *delivery) add(now time.Time, bytes int) {
	if d.firstAckAt.IsZero() {
		d.firstAckAt = now
		return
	}
	d.bytes += bytes
}

// limit returns an estimate of the rate, or the measured one if that is lower. Less than a window says too little.
func (d *delivery) limit(now time.Time, rate float64) float64 {
	if d.bytes < firstWindow {
		return rate
	}
	return min(rate, float64(d.bytes)/now.Sub(d.firstAckAt).Seconds())
}
