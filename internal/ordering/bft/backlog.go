package bft

import "time"

// The watch makes a leader commit one batch after the other, which may be much less than the load. Nobody can tell
// whether the backlog is then due to a faulty leader, to its narrow link, or to a load that no leader could carry. So a
// lasting backlog ends a term, and a least length of such terms keeps the changes rare under overload.

const (
	// backlogLasts is how long a backlog has to last. It is longer than a burst (a guess).
	backlogLasts = 20 * time.Second
	// minTerm is how long a leader may lead despite a backlog.
	minTerm = time.Minute
)

// backlog measures for how long blocks have left transactions waiting.
type backlog struct {
	oldest     time.Time // the arrival of the oldest transaction; zero: there is none
	appendedAt time.Time // of the ledger's last block
	exists     bool      // as of measuredAt
	measuredAt time.Time
	// lasted is the time with a backlog less the time without one, from zero to backlogLasts. It is never reset, since
	// a leader could otherwise keep its role by clearing the backlog for a moment.
	lasted time.Duration
}

// SetOldest reports the arrival of the oldest transaction that the next block may include, or zero.
func (c *Core) SetOldest(arrival time.Time) { c.backlog.oldest = arrival }

// HasBacklog reports whether the last block has left out a transaction that had waited for more than the time-out.
func (c *Core) HasBacklog() bool { return c.backlog.exists }

func (b *backlog) measure(now time.Time, timeout time.Duration) {
	elapsed := min(max(now.Sub(b.measuredAt), 0), backlogLasts)
	if b.exists {
		b.lasted = min(b.lasted+elapsed, backlogLasts)
	} else {
		b.lasted = max(b.lasted-elapsed, 0)
	}

	b.measuredAt = now
	b.exists = !b.oldest.IsZero() && b.appendedAt.Sub(b.oldest) > timeout
}

// watchBacklog makes a follower wish for the next leader after a lasting backlog. That is no failure of the round, and
// so does not raise the time-out. It needs no timer, since a busy orderer takes a step in each repeatInterval.
func (c *Core) watchBacklog(now time.Time) {
	c.backlog.measure(now, c.Timeout()+c.set.Interval)

	isTermOver := c.backlog.lasted == backlogLasts && now.Sub(c.term.since) >= minTerm
	if isTermOver && c.self != c.incumbent && c.isAble() {
		c.wish(1, Waited)
	}
}
