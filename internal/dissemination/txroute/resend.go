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
	if !c.isIdle && len(c.table.neighbours) > 0 { // with or without a route
		c.scheduleRetry(now)
	}
	if to == 0 {
		return
	}
	for _, f := range c.flights.byID { // the origins of relayed transactions resend them too
		f.to &^= to
	}
	legs := c.table.split(to, c.fullMesh())
	isRelayed := slices.ContainsFunc(legs, func(l leg) bool { return !c.table.isOrderer(l.hop.id) })
	for _, t := range pending {
		if isRelayed && !c.IsRouted(t.ID()) {
			c.flights.add(&flight{id: t.ID(), own: t, at: now, to: to, via: c.table.firstHop(to)})
		}
	}
	for _, l := range legs {
		c.sendLeg(l, pending, false)
	}
}

func (c *Core) scheduleRetry(now time.Time) {
	c.retryAt = deadline.Earliest(c.retryAt, now.Add(max(minTimeout+c.flights.own.timeout.extra, min(minTimeout<<min(c.backOff, 30), maxFlightAge))))
}

// retry sends again the oldest of this peer's transactions that have been pending since the last call, however they left. Gossip and
// reconciliation do not suffice, since a flood can fill the pools' common share. They do while no blocks come, in which time nothing
// expires either. Only relays that have advertised a route are then tried.
func (c *Core) retry(now time.Time) {
	watched := c.watched
	c.watched, c.overdue, c.retryAt = map[block.ID]bool{}, nil, time.Time{}
	for _, t := range c.cfg.Pending() {
		if c.watched[t.ID()] = true; watched[t.ID()] && t.Kind == block.KindPayload { // no share of a pool applies to other kinds
			c.overdue = append(c.overdue, t)
		}
	}
	if len(c.overdue) == 0 {
		c.retries, c.backOff = 0, 0
		for _, n := range c.table.neighbours {
			n.turn = 0
		}
	} else if c.height > c.watchedAt || !c.fullMesh() && c.table.reachesLeader() {
		c.retries, c.backOff, c.inTurn = c.retries+1, c.backOff+1, nil
		c.sendRetry()
	} else {
		c.overdue, c.backOff = nil, 0
	}
	if c.watchedAt, c.isIdle = c.height, len(c.watched) == 0; !c.isIdle {
		c.scheduleRetry(now)
	}
}

// continueRetry sends the next retry at once if a block has brought a part of the last one, which makes room in the relay's window.
// It begins with the oldest transactions again, since any of them may have found the window full.
func (c *Core) continueRetry(now time.Time) {
	if isCommitted := func(t *block.Tx) bool { return !c.watched[t.ID()] }; slices.ContainsFunc(c.retryBatch(), isCommitted) {
		c.overdue, c.backOff = slices.DeleteFunc(c.overdue, isCommitted), 0
		if c.scheduleRetry(now); !c.table.isBehind && c.direct.spend(now, message.Size(&message.Txs{Txs: c.retryBatch()})) {
			c.sendRetry()
		}
	}
}

// retryBatch returns the oldest overdue transactions. More would not fit in any window.
func (c *Core) retryBatch() []*block.Tx {
	return txs.FirstBatch(c.overdue[:min(len(c.overdue), fairBytes/minCost)], txs.BatchBytes)
}

// sendRetry sends retryBatch. The neighbours take turns, so that faulty ones cannot keep a transaction back.
func (c *Core) sendRetry() {
	if !c.heldSince.IsZero() {
		return // the links are too full even for first copies
	}
	if len(c.overdue) == 0 || len(c.table.neighbours) == 0 || len(c.table.orderers) == 0 || c.table.isLeader(c.cfg.Self) {
		return
	}
	switch hop := c.retryHop(); {
	case !c.fullMesh():
		c.sendLeg(leg{hop: hop, to: c.table.all() &^ c.table.self}, c.retryBatch(), false, retryMark)
	case c.table.isLeader(hop.id): // the other orderers have their own turns
		c.sendLeg(leg{hop: hop}, c.retryBatch(), false)
	default:
		c.sendLeg(leg{hop: hop, to: 1 << c.table.leader}, c.retryBatch(), false, retryMark)
	}
}

// retryHop returns the neighbour whose turn it is, or else that which has waited longest. No claim and no new connection advances a turn.
func (c *Core) retryHop() *neighbour {
	if hops := c.table.ways(c.fullMesh()); !slices.Contains(hops, c.inTurn) {
		c.inTurn = slices.MinFunc(hops, func(a, b *neighbour) int { return a.turn - b.turn })
		c.inTurn.turn = c.retries
	}
	return c.inTurn
}

// detour sends a second copy of a retry to a random neighbour, which does the same, until one is next to the leader. Distances and strikes
// have no say, since a faulty member can choose both. The next hop gets this copy if there is no other way.
func (c *Core) detour(from *neighbour, to ordererSet, list []*block.Tx) {
	d := &c.table.orderers[c.table.leader]
	if len(list) == 0 || d.hop != nil && d.hop.id == d.id {
		return
	}
	if hops := slices.DeleteFunc(c.table.ways(c.fullMesh()), func(n *neighbour) bool { return n == from || n == d.hop }); len(hops) > 0 {
		c.sendLeg(leg{hop: hops[c.rng.IntN(len(hops))], to: to}, list, false, retryMark)
	} else if d.hop != nil {
		c.sendLeg(leg{hop: d.hop, to: to}, list, false, retryMark)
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
