package membership

import (
	"math"
	"time"
)

// intervalStats has moving averages of the intervals between a member's signs of life, and of the intervals' absolute
// deviation from the mean. They are computed as in RFC 6298 for round-trip times, without storing the intervals.
type intervalStats struct{ mean, deviation time.Duration }

// averagingWindow is the inverse weight of a new interval in the moving averages (a guess).
const averagingWindow = 16

// defaultIntervals returns the initial statistics of a member, given the interval at which members send heartbeats. The
// formula fits simulated networks, in which the intervals between received heartbeats were some seconds longer than the
// intervals between sent heartbeats.
func defaultIntervals(interval time.Duration) intervalStats {
	mean := interval + min(2*interval, 4*time.Second)
	return intervalStats{mean, max(time.Second, mean/6)}
}

// add updates the statistics with a new interval.
func (r *intervalStats) add(interval time.Duration) {
	r.deviation += ((interval - r.mean).Abs() - r.deviation) / averagingWindow
	r.mean += (interval - r.mean) / averagingWindow
}

// phi returns the suspicion level φ after a silence. φ is −log₁₀ of the probability that an interval of a live member
// is longer than the silence: at φ = 3, one interval in 10³ is longer. Intervals are assumed to be normally distributed
// (Hayashibara, Défago, Yared and Katayama, The φ accrual failure detector, 2004).
func (r intervalStats) phi(silence time.Duration) float64 {
	meanDeviation := max(r.deviation, r.mean/8)            // at least an eighth of the mean, even for very regular intervals
	sigma := float64(meanDeviation) * math.Sqrt(math.Pi/2) // of the normal distribution with this mean deviation
	return -math.Log10(math.Erfc(float64(silence-r.mean)/sigma/math.Sqrt2) / 2)
}
