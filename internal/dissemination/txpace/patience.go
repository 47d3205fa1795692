package txpace

import "time"

const (
	// MaxAdmissionWait is how long a submission waits before it is refused as busy: less than most clients' time-outs.
	MaxAdmissionWait = 3 * time.Second
	// Only a block makes room, so a submission also waits for the interval between blocks, up to maxIntervalWait.
	maxIntervalWait = 5 * time.Second
	// If several submissions have waited all the time for OverloadAfter, clients submit more than the network orders. To wait
	// does not help then. So a submission is refused after OverloadWait, and those that are accepted do not wait for long
	// either (Maurer, "Fail at Scale", 2015). A single one is no overload: a client may submit one after the other.
	OverloadAfter = 500 * time.Millisecond
	OverloadWait  = 100 * time.Millisecond
)

// Patience decides how long submissions may wait for room in the throttle's window. The driver has their queue.
type Patience struct {
	interval     time.Duration // the least time between two blocks
	waiting      int           // the length of the queue
	queuedSince  time.Time     // when the queue was last no sign of overload
	isNearOutage bool          // an outage is about to begin, which admits the whole queue
}

// SetWaiting records the length of the queue. The driver calls it whenever it has admitted all submissions that fit.
func (p *Patience) SetWaiting(now time.Time, t *Throttle, submissions int) {
	p.waiting = submissions
	p.interval = t.blockInterval
	p.isNearOutage = t.outageBeginsWithin(now, MaxAdmissionWait)

	// In slow start, a queue only shows that the window has not grown yet.
	if submissions < 2 || t.InSlowStart() {
		p.queuedSince = now
	}
}

// MaxWait returns how long a submission may wait at present.
func (p *Patience) MaxWait(now time.Time) time.Duration {
	if p.isNearOutage {
		return MaxAdmissionWait + maxIntervalWait
	}
	if now.Sub(p.queuedSince) > OverloadAfter {
		return OverloadWait
	}
	return MaxAdmissionWait + min(p.interval, maxIntervalWait)
}

// Refuses reports whether a new submission would have to wait too long. Ahead is the number of bytes that are in flight
// or in the queue.
func (p *Patience) Refuses(now time.Time, t *Throttle, bytes, ahead int) bool {
	fitsAtOnce := p.waiting == 0 && t.Fits(now, bytes, ahead)
	return !fitsAtOnce && t.Wait(bytes, ahead) > p.MaxWait(now)
}
