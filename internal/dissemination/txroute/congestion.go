package txroute

import (
	"time"

	"grapevine/dissemination/deadline"
)

// The credit for direct copies (txs.Uplink) does not depend on the link. So a peer also looks at its connections some time after it has sent
// such copies. If most of them have queues, its own link is too slow for the copies, and it routes its batches for a while.
const (
	// checkAfter is the time in which the first copies are acknowledged, even from a queue (a guess).
	checkAfter = 400 * time.Millisecond
	// maxQueueDelay is the queueing delay above which routing is faster (a guess: two more hops).
	maxQueueDelay = 100 * time.Millisecond
	// congestedFor is the time until the next attempt (a guess). A failed one delays the blocks of all peers, since pools lack its transactions.
	congestedFor = 30 * time.Second
)

// congestion is what a peer knows of the effect of its direct copies.
type congestion struct {
	checkAt time.Time // when checkLink is due; zero: never
	until   time.Time // batches are routed until then
}

// watchLink schedules checkLink after a direct batch, unless GossipSub would have sent as many copies.
func (c *Core) watchLink(now time.Time) {
	if c.cfg.Path != nil && len(c.table.neighbours) > c.cfg.MeshDegree {
		c.link.checkAt = deadline.Earliest(c.link.checkAt, now.Add(checkAfter))
	}
}

// checkLink finds out whether this peer's link is congested.
func (c *Core) checkLink(now time.Time) {
	c.link.checkAt = time.Time{}
	queued := 0
	for _, n := range c.table.neighbours {
		if c.cfg.Path(n.id).QueueDelay > maxQueueDelay {
			queued++
		}
	}
	if 2*queued > len(c.table.neighbours) {
		c.link.until = now.Add(congestedFor)
	}
}
