package txroute

import (
	"time"

	"grapevine/block"
	"grapevine/dissemination/deadline"
)

// resend sends the pending transactions of this peer's clients again when the leader or most orderers may lack them: after a start of
// this peer, after a restart of the leader, after a partition, or when a next hop has left. A few followers get them by reconciliation.
func (c *Core) resend(now time.Time) {
	to := c.unserved(now)

	// Pending scans the whole pool, and a neighbour can make its route flap. A backlog that waits has all of them, and none has left.
	isDue := to.has(c.table.leader) || (to != 0 && c.table.mostAreUnserved())
	isWaiting := !c.backlog.waitUntil.IsZero()
	var pending []*block.Tx
	if isDue && !isWaiting && !c.isIdle {
		pending = c.cfg.Pending()
		c.isIdle = len(pending) == 0
	}
	if len(pending) > 0 {
		c.beginBacklog(now, pending)
	}

	if !c.isIdle && len(c.table.neighbours) > 0 { // with or without a route
		c.scheduleRetry(now)
	}
	if to != 0 {
		c.markServed(now, to)
	}
	c.feedBacklog(now)
}

// unserved returns the orderers for which resend is due, and schedules it for those that have to wait.
func (c *Core) unserved(now time.Time) (due ordererSet) {
	c.resendAt = time.Time{}

	// The transactions of a peer that is behind may be committed. They leave only if a later one needs them.
	if c.table.isPaused() && !deadline.Due(c.batcher.Deadline(), now) {
		return 0
	}

	for i, d := range c.table.orderers {
		switch {
		case d.hop == nil || d.isServed:
		case now.Before(d.resendAt):
			c.resendAt = deadline.Earliest(c.resendAt, d.resendAt)
		default:
			due |= 1 << i
		}
	}
	return due
}

// markServed records that resend has dealt with some orderers. Routes are claims, so each causes that at most once in a time-out.
func (c *Core) markServed(now time.Time, to ordererSet) {
	leavesAt := now
	if c.awaitsMesh(now) {
		leavesAt = c.backlog.waitUntil
	}

	for i := range c.table.orderers {
		d := &c.table.orderers[i]
		if !to.has(i) {
			continue
		}
		d.isServed = true
		if !c.isIdle {
			d.resendAt = c.flights.own.timeout.deadline(leavesAt)
		}
	}

	for _, f := range c.flights.byKey { // the origins of relayed transactions resend them too
		f.to &^= to
	}
}

// mostAreUnserved reports whether most other orderers are unreachable, or have become reachable since the last resend.
func (t *table) mostAreUnserved() bool {
	others, unserved := 0, 0
	for i, d := range t.orderers {
		if t.self.has(i) {
			continue
		}
		others++
		if !d.isServed {
			unserved++
		}
	}
	return 2*unserved > others
}
