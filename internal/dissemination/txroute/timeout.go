package txroute

import (
	"time"

	"grapevine/dissemination/deadline"
)

const (
	// minTimeout and maxTimeout bound how long a routed transaction may wait for its block. The minimum is two to three times the usual
	// latency on wide-area links. The maximum limits what a faulty relay or orderer gains by stretching the estimates.
	minTimeout = time.Second
	maxTimeout = 8 * time.Second
	// The time-out is at least latencyFactor times the recent latency of routed transactions, and blockFactor times as long as recent blocks
	// took from their announcement to the ledger: a transaction may wait for the block under way, another full one, and its own.
	latencyFactor = 2
	blockFactor   = 4
	// maxDoublings is how often consecutive failures double minTimeout. Otherwise a latency above it would never be
	// measured.
	maxDoublings = 2
)

// timeout estimates when a routed transaction is overdue. Overload and slow links must not look like a failed route, since retries would add
// to their load. So the time-out follows the latency, and doubles after each failure, as TCP's does (RFC 6298). As there, a transaction
// that has been sent again is not measured (Karn's algorithm).
type timeout struct {
	latency peak
	extra   time.Duration // by how much the estimates exceed minTimeout

	failures int
	failedAt time.Time
}

// peak is the maximum of recent measurements. One counts for as long as a transaction that left with it may wait.
type peak struct {
	value time.Duration
	at    time.Time
}

func (p *peak) add(now time.Time, d time.Duration) {
	if d >= p.get(now) {
		p.value, p.at = d, now
	}
}

func (p *peak) get(now time.Time) time.Duration {
	if now.Sub(p.at) > max(maxTimeout, latencyFactor*p.value) {
		return 0
	}
	return p.value
}

// updateTimeouts computes extra for both lists of flights.
func (c *Core) updateTimeouts(now time.Time) {
	for _, w := range c.flights.lists() {
		estimate := max(latencyFactor*w.timeout.latency.get(now), blockFactor*c.blocks.get(now))
		bounded := min(max(estimate, minTimeout), maxTimeout)
		w.timeout.extra = bounded - minTimeout + c.blocks.interval
	}
}

// deadline returns when a transaction that left at a time is overdue. A failure prolongs only the wait for those that left after it, on
// another way.
func (t *timeout) deadline(sent time.Time) time.Time {
	backoff := t.failures
	if backoff > 0 && sent.Before(t.failedAt) {
		backoff--
	}
	return sent.Add(max(minTimeout+t.extra, minTimeout<<min(backoff, maxDoublings)))
}

// sample records the latency of a transaction that was committed in time.
func (t *timeout) sample(now time.Time, latency time.Duration) {
	t.failures = 0
	t.latency.add(now, latency)
}

// failed records that a transaction is overdue. Those that left before the last failure share its cause.
func (t *timeout) failed(now, sent time.Time) {
	if !sent.Before(t.failedAt) {
		t.failures, t.failedAt = t.failures+1, now
	}
}

// handleOverdue ends the wait for the transactions that no block has brought in time, and avoids their next hops.
func (c *Core) handleOverdue(now time.Time) {
	c.updateTimeouts(now)

	anyIsOverdue := false
	for _, w := range c.flights.lists() {
		for deadline.Due(w.deadline(), now) {
			f := w.oldest()
			c.flights.retire(f)
			anyIsOverdue = true

			// It is no failure of the route if a transaction is committed, has expired, or waits for its predecessor.
			if c.cfg.InPool == nil || c.cfg.InPool(f.ID) {
				w.timeout.failed(now, f.at)
				c.table.strike(now, f.via, f.at)
			}
		}
	}

	if anyIsOverdue {
		c.reroute(now)
	}
}
