package txroute

import (
	"slices"
	"time"

	"grapevine/block"
	"grapevine/dissemination/deadline"
	"grapevine/dissemination/message"
	"grapevine/dissemination/txs"
)

// An origin retries its oldest transactions until they leave its pool, however they left at first. Gossip and
// reconciliation do not suffice, since a flood can fill the pools' common share.

// retries is the state of those retries.
type retries struct {
	dueAt     time.Time         // when Core.retry is due; zero: never
	watched   map[block.ID]bool // the transactions that were pending at its last call, and are not committed
	watchedAt uint64            // the height then
	overdue   []*block.Tx       // those of them that had been pending at the call before, in order of arrival

	count   int        // the time-outs since none was overdue
	backOff int        // the time-outs since a retried one was committed
	inTurn  *neighbour // it gets the retries until the next time-out; nil: none
}

// watch replaces the watched transactions, and finds the overdue ones.
func (r *retries) watch(pending []*block.Tx, height uint64) {
	before := r.watched
	r.watched = make(map[block.ID]bool, len(pending))
	r.watchedAt = height
	r.overdue = nil

	for _, t := range pending {
		r.watched[t.ID()] = true
		if before[t.ID()] && t.Kind == block.KindPayload { // no share of a pool applies to other kinds
			r.overdue = append(r.overdue, t)
		}
	}
}

// add watches more transactions.
func (r *retries) add(list []*block.Tx) {
	if r.watched == nil {
		r.watched = make(map[block.ID]bool, len(list))
	}
	for _, t := range list {
		r.watched[t.ID()] = true
	}
}

func (r *retries) isCommitted(t *block.Tx) bool { return !r.watched[t.ID()] }

// batch returns the oldest overdue transactions. More would not fit in any window.
func (r *retries) batch() []*block.Tx {
	return txs.FirstBatch(r.overdue[:min(len(r.overdue), fairBytes/minCost)], txs.BatchBytes)
}

func (c *Core) scheduleRetry(now time.Time) {
	backedOff := min(minTimeout<<min(c.retries.backOff, 30), maxFlightAge)
	interval := max(minTimeout+c.flights.own.timeout.extra, backedOff)
	c.retries.dueAt = deadline.Earliest(c.retries.dueAt, now.Add(interval))
}

// retry sends again the oldest of this peer's transactions that have been pending since the last call.
func (c *Core) retry(now time.Time) {
	r := &c.retries
	chainHasGrown := c.height > r.watchedAt
	r.watch(c.cfg.Pending(), c.height)
	c.pruneBacklog()
	c.feedBacklog(now)

	// While no blocks come, nothing expires, and reconciliation suffices. Only a relay may then be the cause.
	usesRelays := !c.fullMesh() && c.table.reachesLeader()
	switch {
	case len(r.overdue) == 0:
		r.count = 0
		r.backOff = 0
		for _, n := range c.table.neighbours {
			n.turn = 0
		}
	case (chainHasGrown || usesRelays) && !c.backlogPostponesRetries(now):
		r.count++
		r.backOff++
		r.inTurn = nil
		c.sendRetry(c.table.all())
	default:
		r.overdue = nil
		r.backOff = 0
	}

	r.dueAt = time.Time{}
	c.isIdle = len(r.watched) == 0
	if !c.isIdle {
		c.scheduleRetry(now)
	}
}

// continueRetry sends the next retry at once if a block has brought a part of the last one, which makes room in the
// relay's window. It begins with the oldest transactions again, since any of them may have found the window full.
func (c *Core) continueRetry(now time.Time) {
	r := &c.retries
	if !slices.ContainsFunc(r.batch(), r.isCommitted) {
		return
	}

	r.overdue = slices.DeleteFunc(r.overdue, r.isCommitted)
	r.backOff = 0
	c.scheduleRetry(now)

	bytes := message.Size(&message.Txs{Txs: c.outgoing(r.batch()...)})
	if !c.table.isPaused() && !c.backlogPostponesRetries(now) && c.direct.spend(now, bytes) {
		c.sendRetry(c.table.leaderSet()) // it has just shown that it takes them
	}
}

// sendRetry sends the oldest overdue transactions towards some orderers. The neighbours take turns, so that
// faulty ones cannot keep one back.
func (c *Core) sendRetry(to ordererSet) {
	if !c.heldSince.IsZero() {
		return // the links are too full even for first copies
	}
	batch := c.outgoing(c.retries.batch()...)
	hasReceiver := len(c.table.neighbours) > 0 && len(c.table.orderers) > 0 && !c.table.isLeader(c.cfg.Self)
	if len(batch) == 0 || !hasReceiver {
		return
	}

	switch hop := c.retryHop(); {
	case !c.fullMesh():
		c.sendLeg(leg{hop: hop, to: to &^ c.table.self}, batch, retryMark)
	case c.table.isLeader(hop.id): // the other orderers have their own turns
		c.sendLeg(leg{hop: hop}, batch)
	default:
		c.sendLeg(leg{hop: hop, to: c.table.leaderSet()}, batch, retryMark)
	}
}

// retryHop returns the neighbour whose turn it is, or else that which has waited longest. No claim and no new connection
// advances a turn.
func (c *Core) retryHop() *neighbour {
	r := &c.retries
	if hops := c.table.ways(c.fullMesh()); !slices.Contains(hops, r.inTurn) {
		r.inTurn = slices.MinFunc(hops, func(a, b *neighbour) int { return a.turn - b.turn })
		r.inTurn.turn = r.count
	}
	return r.inTurn
}

// detour sends a second copy of a retry to a random neighbour, which does the same, until one is next to the leader.
// Distances and strikes have no say, since a faulty member can choose both. The next hop gets this copy if there is no
// other way.
func (c *Core) detour(from *neighbour, to ordererSet, list []*block.Tx) {
	leader := &c.table.orderers[c.table.leader]
	if len(list) == 0 || leader.isNextHop() {
		return
	}

	hop := leader.hop
	others := slices.DeleteFunc(c.table.ways(c.fullMesh()), func(n *neighbour) bool { return n == from || n == leader.hop })
	if len(others) > 0 {
		hop = others[c.rng.IntN(len(others))]
	}
	if hop != nil {
		c.sendLeg(leg{hop: hop, to: to}, list, retryMark)
	}
}
