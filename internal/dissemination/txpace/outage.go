package txpace

import "time"

// An outage is what a peer can observe, whatever the cause: its clients' transactions wait, and no block comes. That says nothing
// about the network's capacity, so only the pool limits what the peer accepts until the next block.

const (
	// MinOutage is the least time without a block that counts as an outage, in addition to the least interval between blocks.
	MinOutage = 10 * time.Second
	// An idle chain makes no blocks either. So transactions must also have waited for minOutageWait, which ends before a
	// submission behind them would be refused.
	minOutageWait = MaxAdmissionWait - time.Second
)

// outage is what the throttle has observed of the wait for a block.
type outage struct {
	blockAt      time.Time // when the last block came, or the peer started
	waitingSince time.Time // since when transactions wait for the next block; zero: none does
	hasBegun     bool
}

// IsOutage records the bytes in flight, and reports whether they wait in an outage. The driver calls it whenever they have changed.
func (t *Throttle) IsOutage(now time.Time, inFlight int) bool {
	o := &t.outage
	if inFlight == 0 {
		*o = outage{blockAt: o.blockAt}

		// No commit of this peer's clients would end a backlog.
		t.backlogBy = time.Time{}
		t.linksDownAt = time.Time{}
		return false
	}

	if o.waitingSince.IsZero() {
		o.waitingSince = now
	}
	t.checkOutage(now)
	return o.hasBegun
}

// checkOutage begins an outage if it is due. During one it advances outageAt and backlogBy, so that the
// time spent in the outage does not count as queueing delay.
func (t *Throttle) checkOutage(now time.Time) {
	o := &t.outage
	o.hasBegun = o.hasBegun || t.outageBeginsWithin(now, 0)
	if o.hasBegun {
		t.outageAt = now
		t.backlogBy = now
	}
}

// outageBeginsWithin reports whether an outage will have begun by now+d if no block arrives. The pending
// transactions must already have waited for minOutageWait.
func (t *Throttle) outageBeginsWithin(now time.Time, d time.Duration) bool {
	o := &t.outage
	if o.waitingSince.IsZero() {
		return false
	}

	// Slow is not broken: what took long to leave this peer may take as long again to pass its relays.
	leaving := max(t.outlet.DrainedAt.Sub(o.waitingSince), 0)
	hasWaited := now.Sub(o.waitingSince) >= max(minOutageWait, 2*leaving)
	return hasWaited && now.Add(d).Sub(o.blockAt) > MinOutage+t.blockInterval
}

// endOutage records that a block has come.
func (t *Throttle) endOutage(now time.Time) {
	t.checkOutage(now)
	t.outage = outage{blockAt: now}
}
