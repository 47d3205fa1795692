package txroute

import (
	"slices"
	"time"

	"grapevine/block"
	"grapevine/dissemination/deadline"
	"grapevine/internal/dissemination/txorder"
)

// resend sends all pending transactions of this peer's clients to the orderers that have become reachable, or whose next
// hop has left: after a start of this peer, after a restart of an orderer, or after a partition.
func (c *Core) resend(now time.Time) {
	to := c.unserved(now)

	// Pending scans the whole pool, and a neighbour can make its route flap.
	var pending []*block.Tx
	if to != 0 && !c.isIdle {
		pending = c.cfg.Pending()
		c.isIdle = len(pending) == 0
	}

	if !c.isIdle && len(c.table.neighbours) > 0 { // with or without a route
		c.scheduleRetry(now)
	}
	if to != 0 {
		c.serve(now, to, pending)
	}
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

// serve sends the pending transactions to some orderers. Routes are claims, so each gets them at most once in a time-out.
func (c *Core) serve(now time.Time, to ordererSet, pending []*block.Tx) {
	for i := range c.table.orderers {
		d := &c.table.orderers[i]
		if !to.has(i) {
			continue
		}
		d.isServed = true
		if len(pending) > 0 {
			d.resendAt = c.flights.own.timeout.deadline(now)
		}
	}

	for _, f := range c.flights.byKey { // the origins of relayed transactions resend them too
		f.to &^= to
	}

	legs := c.table.split(to, c.fullMesh())
	isRelayed := slices.ContainsFunc(legs, func(l leg) bool { return !c.table.isOrderer(l.hop.id) })
	for _, t := range pending {
		if isRelayed && !c.IsRouted(t.ID()) {
			c.flights.add(&flight{Key: txorder.KeyOf(t), at: now, to: to, via: c.table.firstHop(to)})
		}
	}
	for _, l := range legs {
		c.sendLeg(l, pending)
	}
}
