package txroute

import (
	"slices"
	"time"

	"grapevine/block"
	"grapevine/dissemination/deadline"
	"grapevine/dissemination/message"
	"grapevine/dissemination/txs"
)

// resend sends all pending transactions of this peer's clients to the orderers that have become reachable: after a start of this peer, after
// a restart of an orderer, or after a partition. They leave in their order, and before any later one. Only for a later one does a peer that
// is behind send them, since they may be committed. Routes are claims, so each orderer gets them at most once in a time-out.
func (c *Core) resend(now time.Time) {
	var to ordererSet
	var pending []*block.Tx
	c.resendAt = time.Time{}
	for i := range c.table.orderers {
		switch d := &c.table.orderers[i]; {
		case d.hop == nil || d.isServed || c.table.isBehind && len(c.batcher.Peek(now)) == 0:
		case now.Before(d.resendAt):
			c.resendAt = deadline.Earliest(c.resendAt, d.resendAt)
		case c.isIdle: // Pending scans the whole pool, and a neighbour can make its route flap
			to, d.isServed = to|1<<i, true
		default:
			to, d.isServed, pending = to|1<<i, true, c.cfg.Pending()
			if c.isIdle = len(pending) == 0; !c.isIdle {
				d.resendAt = c.flights.own.timeout.deadline(now)
			}
		}
	}
	if to == 0 {
		return
	}
	for _, f := range c.flights.byID { // the origins of relayed transactions resend them too
		f.to &^= to
	}
	legs := c.table.split(to)
	isRelayed := slices.ContainsFunc(legs, func(l leg) bool { return !c.table.isOrderer(l.hop.id) })
	for _, t := range pending {
		if c.scheduleRetry(now); isRelayed && !c.IsRouted(t.ID()) {
			c.flights.add(&flight{id: t.ID(), own: t, at: now, to: to, via: firstHop(legs)})
		}
	}
	for _, l := range legs {
		c.sendLeg(l, pending, false)
	}
}

func (c *Core) scheduleRetry(now time.Time) {
	c.retryAt = deadline.Earliest(c.retryAt, now.Add(max(minTimeout+c.flights.own.timeout.extra, min(minTimeout<<min(c.backOff, 30), maxFlightAge))))
}

// retry routes again the oldest of this peer's transactions that have been pending since the last call. Gossip does not suffice, since
// a flood can fill the pools' common share. The neighbours take turns, nearest first, so that faulty ones cannot keep a transaction back.
func (c *Core) retry(now time.Time) {
	watched := c.watched
	c.watched, c.overdue, c.retryAt = map[block.ID]bool{}, nil, time.Time{}
	for _, t := range c.cfg.Pending() {
		if c.watched[t.ID()] = true; watched[t.ID()] && t.Kind == block.KindPayload {
			c.overdue = append(c.overdue, t)
		}
	}
	if c.retries, c.backOff = c.retries+1, c.backOff+1; !c.sendRetry() {
		c.overdue, c.retries, c.backOff = nil, 0, 0
	}
	if len(c.watched) > 0 {
		c.scheduleRetry(now)
	}
}

// continueRetry sends the next retry at once if a block has brought a part of the last one, which makes room in the relay's window.
// It begins with the oldest transactions again, since any of them may have found the window full.
func (c *Core) continueRetry(now time.Time) {
	if isCommitted := func(t *block.Tx) bool { return !c.watched[t.ID()] }; slices.ContainsFunc(c.retryBatch(), isCommitted) {
		c.overdue, c.backOff = slices.DeleteFunc(c.overdue, isCommitted), 0
		if c.scheduleRetry(now); c.uplink.Allow(now, message.Size(&message.Txs{Txs: c.retryBatch()})) {
			c.sendRetry()
		}
	}
}

// retryBatch returns the oldest overdue transactions. More would not fit in any window.
func (c *Core) retryBatch() []*block.Tx {
	return txs.FirstBatch(c.overdue[:min(len(c.overdue), fairBytes/minCost)], txs.BatchBytes)
}

// sendRetry sends retryBatch to the neighbour whose turn it is, and reports whether a retry is called for.
func (c *Core) sendRetry() bool {
	if len(c.overdue) == 0 || c.fullMesh() || c.table.isBehind || !c.table.reachesLeader() || c.table.isLeader(c.cfg.Self) {
		return false
	}
	hops := c.table.ways()
	c.sendLeg(leg{hop: hops[(c.retries-1)%len(hops)], to: c.table.all() &^ c.table.self}, c.retryBatch(), false, retryMark)
	return true
}

// detour sends a second copy of a retry to a random neighbour, which does the same, until one is next to the leader. Distances and strikes
// have no say, since a faulty member can choose both.
func (c *Core) detour(from *neighbour, to ordererSet, list []*block.Tx) {
	d := &c.table.orderers[c.table.leader]
	if len(list) == 0 || d.hop == nil || d.hop.id == d.id {
		return
	}
	if hops := slices.DeleteFunc(c.table.ways(), func(n *neighbour) bool { return n == from || n == d.hop }); len(hops) > 0 {
		c.sendLeg(leg{hop: hops[c.rng.IntN(len(hops))], to: to}, list, false, retryMark)
	}
}

// introduce sends the pending transactions from before a batch to the neighbours that get their first direct one. They would otherwise have
// a sender's transactions in the wrong order, and pass them on so. Orderers get them from resend.
func (c *Core) introduce(batch []*block.Tx) {
	to := c.table.ids(func(n *neighbour) bool { return !n.isIntroduced && !c.table.isOrderer(n.id) })
	if len(to) == 0 {
		return
	}
	for _, id := range to {
		c.table.byID[id].isIntroduced = true
	}
	pending := c.cfg.Pending()
	earlier := slices.IndexFunc(pending, func(t *block.Tx) bool { return t.ID() == batch[0].ID() })
	for _, list := range txs.Split(pending[:max(earlier, 0)], txs.BatchBytes) {
		c.effects = append(c.effects, Send{To: to, Msg: &message.Txs{Txs: list, Pushed: true}})
	}
}
