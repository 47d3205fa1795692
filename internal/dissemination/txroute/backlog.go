package txroute

import (
	"maps"
	"slices"
	"time"

	"grapevine/block"
	"grapevine/dissemination/deadline"
	"grapevine/dissemination/txs"
	"grapevine/internal/dissemination/txpace"
)

// After an outage, the pending transactions of this peer's clients are sent again by the same routes as new ones. Commits pace them, as
// they pace the admission of new ones, since neither the queues nor the other pools may have room for a whole pool.

const (
	// meshWait is how long a backlog waits for the other neighbours after the first orderer has become reachable.
	meshWait = time.Second
	// routedWindow and slicedWindow are how many bytes of a backlog may wait for their block at first: the throttle's initial windows.
	routedWindow = 1 << 20
	slicedWindow = txpace.PacedWindow
)

// backlog has the transactions that are being sent again. They share their bytes with the pool. Committed ones are removed lazily.
type backlog struct {
	begunAt   time.Time
	waitUntil time.Time   // see meshWait; zero: it does not wait
	unsent    []*block.Tx // in order of arrival
	later     []*block.Tx // submitted meanwhile; they would only wait for their predecessors in other pools

	window      []departure // those that have left in the last maxTimeout, oldest first
	windowBytes int
	lastBlock   int // the bytes that the last block has taken from the window

	// A neighbour can make the backlog begin again, so only the first departure of a transaction postpones its repair.
	firstLeft  map[block.ID]time.Time
	oldestLeft time.Time // the earliest of those times
}

type departure struct {
	tx *block.Tx
	at time.Time
}

// windowCost returns the bytes that a transaction takes of the window. Pools also limit the number of transactions, and what a small
// pool refuses waits for the repairs.
func windowCost(t *block.Tx) int { return max(t.Size(), minCost) }

// beginBacklog sends the pending transactions again, in place of those that have not left yet.
func (c *Core) beginBacklog(now time.Time, pending []*block.Tx) {
	b := &c.backlog
	*b = backlog{firstLeft: b.firstLeft, oldestLeft: b.oldestLeft}
	c.batcher = txs.Batcher{}
	c.heldSince = time.Time{}

	// A single batch costs too little to wait for a better way, or to postpone repairs.
	if len(txs.FirstBatch(pending, txs.BatchBytes)) == len(pending) {
		c.batcher.Add(c.outgoing(pending...)...)
		return
	}

	b.unsent = c.queueUrgent(pending)
	if len(b.unsent) > 0 {
		b.begunAt, b.waitUntil = now, now.Add(meshWait)
		c.shortenMeshWait(now)
	}
}

// outgoing returns transactions of Config.Pending with their predecessors.
func (c *Core) outgoing(list ...*block.Tx) []*block.Tx {
	if c.cfg.Outgoing == nil {
		return list
	}

	named := make([]*block.Tx, len(list))
	for i, t := range list {
		named[i] = c.cfg.Outgoing(t)
	}
	return named
}

// queueUrgent passes the changes of the rules and the markers to the batcher, since they may be what ends the outage. It returns
// the other transactions, which it watches for their commit.
func (c *Core) queueUrgent(list []*block.Tx) (payloads []*block.Tx) {
	for _, t := range list {
		if t.Kind == block.KindPayload {
			payloads = append(payloads, t)
		} else {
			c.batcher.Add(c.outgoing(t)...)
		}
	}
	c.retries.add(payloads)
	return payloads
}

// awaitsMesh reports whether the backlog waits for more neighbours, so that it needs no copy for each orderer.
func (c *Core) awaitsMesh(now time.Time) bool {
	return now.Before(c.backlog.waitUntil) && c.fullMesh() && len(c.table.orderers) > 1
}

// shortenMeshWait ends that wait early once all orderers are neighbours, and slices are possible. A peer that was cut off has forgotten the
// other members, so they get as much time again as the orderers have taken. One that misses the first slices needs the blocks as shards,
// which this peer's uplink would have to relay.
func (c *Core) shortenMeshWait(now time.Time) {
	b := &c.backlog
	isMissing := func(d destination) bool { return d.id != c.cfg.Self && c.table.byID[d.id] == nil }
	if c.awaitsMesh(now) && c.canSlice() && !slices.ContainsFunc(c.table.orderers, isMissing) {
		b.waitUntil = deadline.Earliest(b.waitUntil, now.Add(now.Sub(b.begunAt)))
	}
}

// backlogHasRoom reports whether both the batcher and the window take more of the backlog.
func (c *Core) backlogHasRoom() bool {
	limit := routedWindow
	if c.canSlice() {
		limit = slicedWindow
	}

	// If blocks are rare, as with min_block_interval, each takes the whole window. That then grows until the blocks are full.
	limit = max(limit, 2*c.backlog.lastBlock)
	return c.batcher.Bytes() < txs.BatchBytes && c.backlog.windowBytes < limit
}

// feedBacklog passes as much of the backlog to the batcher as may leave next.
func (c *Core) feedBacklog(now time.Time) {
	b := &c.backlog
	c.shortenMeshWait(now)
	if len(b.unsent) == 0 || c.awaitsMesh(now) {
		return
	}
	b.waitUntil = time.Time{}

	// Those that are overdue are left to the repairs, and must not hold back the rest for ever.
	for len(b.window) > 0 && now.Sub(b.window[0].at) >= maxTimeout {
		b.windowBytes -= windowCost(b.window[0].tx)
		b.window = b.window[1:]
	}

	for len(b.unsent) > 0 && c.backlogHasRoom() {
		t := b.unsent[0]
		b.unsent[0] = nil
		b.unsent = b.unsent[1:]
		if c.release(now, t) {
			b.window = append(b.window, departure{t, now})
			b.windowBytes += windowCost(t)
		}
	}

	if len(b.unsent) == 0 {
		for _, t := range b.later { // the throttle has limited these
			c.release(now, t)
		}
		*b = backlog{firstLeft: b.firstLeft, oldestLeft: b.oldestLeft}
	}
}

// release passes a transaction of the backlog to the batcher, and reports whether it was still pending.
func (c *Core) release(now time.Time, t *block.Tx) bool {
	if c.retries.isCommitted(t) {
		return false
	}
	c.batcher.Add(c.outgoing(t)...)

	b := &c.backlog
	if len(b.firstLeft) == 0 {
		b.firstLeft = map[block.ID]time.Time{}
		b.oldestLeft = now
	}
	if !b.hasLeft(t) {
		b.firstLeft[t.ID()] = now
	}
	return true
}

// onBacklogBlock continues the backlog after a block with some of its transactions.
func (c *Core) onBacklogBlock(now time.Time) {
	before := c.backlog.windowBytes
	c.pruneBacklog()
	c.backlog.lastBlock = before - c.backlog.windowBytes
	c.feedBacklog(now)
}

func (b *backlog) hasLeft(t *block.Tx) bool {
	_, ok := b.firstLeft[t.ID()]
	return ok
}

// pruneBacklog forgets the transactions that have left both this peer and its pool.
func (c *Core) pruneBacklog() {
	b := &c.backlog
	b.window = slices.DeleteFunc(b.window, func(d departure) bool { return c.retries.isCommitted(d.tx) })
	b.windowBytes = 0
	for _, d := range b.window {
		b.windowBytes += windowCost(d.tx)
	}

	maps.DeleteFunc(b.firstLeft, func(id block.ID, _ time.Time) bool { return !c.retries.watched[id] })
	b.oldestLeft = time.Time{}
	for _, at := range b.firstLeft {
		b.oldestLeft = deadline.Earliest(b.oldestLeft, at)
	}
	if len(b.firstLeft) == 0 {
		b.firstLeft = nil // a map never shrinks
	}
}

// repeatLostBacklog makes a backlog begin again at once if it has left on a connection to the leader, and that connection has ended.
// Outside a full mesh, a restarted orderer connects to more members than it keeps. Their routes survive, so nothing else
// would tell them of the loss.
//
// A new connection waits for its time-out before it is served, so a leader that flaps causes at most two copies in each.
func (c *Core) repeatLostBacklog(now time.Time, gone *neighbour) {
	if c.fullMesh() || !c.table.isLeader(gone.id) || !c.backlogIsUnderWay(now) {
		return
	}

	leader := &c.table.orderers[c.table.leader]
	if leader.isServed {
		leader.isServed = false
		leader.resendAt = now
		c.backlogLostAt = now
	}
}

// backlogPostponesRetries reports whether retries wait for a backlog. They do not after its first copy was lost: the routes are then
// changing, and may lose the second one too.
func (c *Core) backlogPostponesRetries(now time.Time) bool {
	wasLost := now.Sub(c.backlogLostAt) < maxTimeout
	return c.backlogIsUnderWay(now) && !wasLost
}

// backlogDeadline returns when feedBacklog is due without any other event; zero means never.
func (c *Core) backlogDeadline() time.Time {
	b := &c.backlog
	if len(b.window) > 0 {
		return b.window[0].at.Add(maxTimeout)
	}
	return b.waitUntil
}

// backlogIsUnderWay reports whether a repair would only send a backlog a second time. That ends while any of its transactions has
// no block maxTimeout after it first left. A narrow uplink needs this outside a full mesh too.
func (c *Core) backlogIsUnderWay(now time.Time) bool {
	b := &c.backlog
	if len(b.firstLeft) > 0 {
		return now.Sub(b.oldestLeft) < maxTimeout
	}
	return len(b.unsent) > 0
}
