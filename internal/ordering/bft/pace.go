package bft

import (
	"math/bits"
	"time"
)

// The time-out is Config.Timeout, doubled as often as the network needs. It lasts across heights and terms. It grows only when the rounds of
// f+1 leaders have failed, so that faulty leaders cannot raise it just by failing. They can by leaving their successors a prepared
// block that is too large for the links, and they can delay its shrinking by being slow.

const (
	// maxDoublings limits the growth of the time-out.
	maxDoublings = 5
	// quickRun is the number of decisions in succession that show that a shorter time-out suffices.
	quickRun = 4
	// doublingLasts is the time after which a doubling ends in any case. A slow network then pays f+1 rounds to learn it again.
	doublingLasts = 5 * time.Minute
)

// pace is what an orderer has learnt about the time that a decision takes.
type pace struct {
	doublings int
	changedAt time.Time     // of doublings
	failed    uint64        // a bit for each leader whose round has failed since the last quick decision or doubling
	quick     int           // the number of the last decisions for which half of the time-out was enough
	needed    time.Duration // the longest time-out that one of them needed
}

// Timeout returns the time-out of a round.
func (c *Core) Timeout() time.Duration {
	return c.cfg.Timeout << c.pace.doublings
}

// noteFailure records that a busy orderer has given up on a leader.
func (c *Core) noteFailure(now time.Time, leader int) {
	p := &c.pace
	p.failed, p.quick, p.needed = p.failed|1<<leader, 0, 0
	if bits.OnesCount64(p.failed) > c.set.faults() {
		*p = pace{doublings: min(p.doublings+1, maxDoublings), changedAt: now}
	}
}

// timeRound notes when the current round gets its proposal, and learns from its decision.
func (c *Core) timeRound(now time.Time) {
	r := &c.now
	if r.offered.IsZero() && r.decided == nil && c.offer() != nil {
		r.offered, r.began = now, earlier(r.began, now)
	}
	if r.offered.IsZero() || r.decided == nil {
		return
	}
	// A time-out needs a margin for the votes, and none for the time in which the leader collects transactions.
	took := now.Sub(r.offered)
	if needed := now.Sub(earlier(r.since, r.offered)) + took; r.decided.Round == c.state.Round {
		c.noteDecision(now, needed)
	}
	r.offered = time.Time{}
}

// noteDecision records the time-out that a decision has needed.
func (c *Core) noteDecision(now time.Time, needed time.Duration) {
	p := &c.pace
	if needed <= c.Timeout() {
		p.failed = 0
	}
	if needed > c.Timeout()/2 || p.doublings == 0 {
		p.quick, p.needed = 0, 0
		return
	}
	if p.quick, p.needed = p.quick+1, max(p.needed, needed); p.quick == quickRun {
		*p = pace{doublings: bits.Len64(uint64(max(p.needed-1, 0) / c.cfg.Timeout)), changedAt: now}
	}
}

// expire ends the doublings that have lasted long enough.
func (p *pace) expire(now time.Time) {
	for p.doublings > 0 && now.Sub(p.changedAt) >= doublingLasts {
		*p = pace{doublings: p.doublings - 1, changedAt: p.changedAt.Add(doublingLasts)}
	}
}
