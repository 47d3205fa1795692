package bft

import (
	"math/bits"
	"time"

	"grapevine/block"
)

// A block's commit time runs from its proposal until the ledger has it. The time-out and the size of blocks follow this
// one measure, because it is also what the watch against censorship waits for.
//
// The time-out is Config.Timeout, doubled as often as the network needs. It lasts across heights and terms. It grows
// only when the rounds of f+1 leaders have failed, so that faulty leaders cannot raise it just by failing. They can by
// leaving their successors a prepared block that is too large for the links, and they can delay its shrinking by being
// slow.

const (
	// maxDoublings limits the growth of the time-out.
	maxDoublings = 5
	// quickRun is the number of blocks in succession that show that a shorter time-out suffices.
	quickRun = 4
	// doublingLasts is the time after which a doubling ends in any case. A slow network then pays f+1 rounds to learn
	// it again.
	doublingLasts = 5 * time.Minute
	// loadLasts is how long a large block shows a heavy load. It outlasts a change of the leader (a guess).
	loadLasts = 10 * time.Second
)

// pace is what an orderer has learnt about the time that a block takes.
type pace struct {
	doublings int
	changedAt time.Time     // of doublings
	failed    uint64        // a bit for each leader whose round has failed since the last quick block or doubling
	quick     int           // the number of the last blocks for which half of the time-out was enough
	needed    time.Duration // the longest time-out that one of them needed
}

// Timeout returns the time-out of a round. Rule timeoutGrows: it doubles until the network can decide within it.
func (c *Core) Timeout() time.Duration {
	return c.cfg.Timeout << c.pace.doublings
}

// noteLoad notes whether the ledger's new block is large. A leader with a backlog makes such blocks under any limit.
func (c *Core) noteLoad(now time.Time, appended block.ID) {
	if h := c.instance.bodies[appended]; h != nil && int(h.BodySize) > c.leastLimit()/2 {
		c.loadedUntil = now.Add(loadLasts)
	}
}

// isLoaded reports whether the chain carries a heavy load.
func (c *Core) isLoaded(now time.Time) bool { return now.Before(c.loadedUntil) }

// noteFailure records that a busy orderer has given up on a leader.
func (c *Core) noteFailure(now time.Time, leader int) {
	p := &c.pace
	p.failed |= 1 << leader
	p.quick, p.needed = 0, 0

	// Rule growthNeedsMany: it takes f+1 failed leaders, so that one of them is correct.
	if bits.OnesCount64(p.failed) > c.set.faults() {
		*p = pace{doublings: min(p.doublings+1, maxDoublings), changedAt: now}
	}
}

// timeRound notes when the current round gets its proposal.
func (c *Core) timeRound(now time.Time) {
	r := &c.instance
	if r.offered.IsZero() && r.decided == nil && c.offer() != nil {
		r.offered = now
		r.began = earlier(r.began, now)
	}
}

// timeCommit learns from the commit time of the ledger's new block, if that is the proposal of the current round.
func (c *Core) timeCommit(now time.Time, appended Parent) {
	r := &c.instance
	if r.offered.IsZero() {
		return
	}
	if p := c.offer(); p == nil || p.Block != appended.ID {
		return
	}
	took := now.Sub(r.offered)

	if h := r.bodies[appended.ID]; h != nil && appended.Producer == c.cfg.Self {
		c.window.committed(int(h.BodySize), c.leastLimit(), took, c.cfg.Timeout)
	}

	// A time-out needs a margin for the commit, and none for the time in which the leader collects transactions.
	collecting := r.offered.Sub(earlier(r.since, r.offered))
	c.noteCommit(now, collecting+2*took)
}

// noteCommit records the time-out that a block has needed.
func (c *Core) noteCommit(now time.Time, needed time.Duration) {
	if c.isLoaded(now) { // most blocks are quick even on congested links
		return
	}

	p := &c.pace
	if needed <= c.Timeout() {
		p.failed = 0
	}
	if needed > c.Timeout()/2 || p.doublings == 0 {
		p.quick, p.needed = 0, 0
		return
	}

	p.quick++
	p.needed = max(p.needed, needed)
	if p.quick == quickRun {
		// Fall to the fewest doublings that would have sufficed for these blocks.
		*p = pace{doublings: bits.Len64(uint64(max(p.needed-1, 0) / c.cfg.Timeout)), changedAt: now}
	}
}

// expire ends the doublings that have lasted long enough.
func (p *pace) expire(now time.Time) {
	for p.doublings > 0 && now.Sub(p.changedAt) >= doublingLasts {
		*p = pace{doublings: p.doublings - 1, changedAt: p.changedAt.Add(doublingLasts)}
	}
}
