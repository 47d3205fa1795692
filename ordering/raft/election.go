package raft

import (
	"time"

	etcd "go.etcd.io/raft/v3"
)

// timer decides when this orderer stands for election. The library has a timer of its own, whose random time-outs cannot be
// seeded. So the library gets ticks only while it leads.
type timer struct {
	role       role
	lastLeader uint64    // Raft ID; 0: unknown
	leaseUntil time.Time // until then, this orderer supports no other candidate
	electionAt time.Time
	tickAt     time.Time // of the library, while it leads
	resendAt   time.Time // of the last signature
	reviewAt   time.Time // of the gate, the log and the leader, at the first Tick from then on
	handOver   bool      // this orderer leads, and is handing over
}

// role is what the election timer depends on. Each change restarts it.
type role struct {
	state  etcd.StateType
	term   uint64
	leader uint64 // Raft ID; 0: unknown
	vote   uint64
}

// observeRole restarts the election timer if the role has changed.
func (c *Core) observeRole(now time.Time) {
	if c.node == nil {
		return
	}
	s := c.node.BasicStatus()
	c.timer.handOver = s.LeadTransferee != 0
	r := role{s.RaftState, s.GetTerm(), s.Lead, s.GetVote()}
	if r == c.timer.role {
		return
	}
	switch {
	case r.state != etcd.StateLeader:
		c.lead = leadership{}
	case c.lead.term != r.term:
		c.lead.begin(now, r.term, len(c.set.Orderers))
	}
	if r.term != c.timer.role.term {
		c.idle.noteElection(now, c.cfg.MaxIdle)
	}
	c.timer.role = r
	if r.leader != 0 {
		c.timer.lastLeader = r.leader
	}
	c.restartElection(now)
}

// restartElection restarts the election timer, after a sign of life of the leader.
//
// The orderers stand for election one after the other, beginning with the one after the last leader. With purely random times, as in the
// Raft paper, two often stand at once, or one stands before the others give up the leader. Then all wait for another time-out.
func (c *Core) restartElection(now time.Time) {
	timeout := c.cfg.ElectionTimeout
	c.timer.leaseUntil = now.Add(timeout)
	c.timer.tickAt = now.Add(timeout / electionTicks)
	orderers := len(c.set.Orderers)
	const margin = 10 // the others hear the last heartbeat a little later
	slot := timeout * (margin - 2) / margin / time.Duration(orderers)
	wait := timeout/margin + time.Duration(c.turn())*slot + time.Duration(c.rng.Int64N(int64(timeout/margin)))
	c.timer.electionAt = c.timer.leaseUntil.Add(wait)
}

// turn returns this orderer's place in the order of the candidates. The one after the last leader has 0.
func (c *Core) turn() int {
	orderers := len(c.set.Orderers)
	return (c.self - fromRaftID(c.timer.lastLeader) + orderers - 1) % orderers
}

// mayLead reports whether this orderer may stand for election, and remain the leader.
func (c *Core) mayLead() bool { return !c.leaving && (c.cfg.CanCheck == nil || c.cfg.CanCheck()) }

func (c *Core) campaign(now time.Time) {
	if c.node != nil && c.mayLead() {
		_ = c.node.Campaign() // never an error, since there are no configuration changes
	}
	c.observeRole(now)
	c.restartElection(now)
}

// Tick handles time-outs. The driver calls it at each Deadline.
func (c *Core) Tick(now time.Time) {
	defer c.finish(now)
	c.askForLife(now)
	if c.node == nil {
		return
	}
	t := &c.timer
	switch {
	case t.role.state == etcd.StateLeader:
		if !now.Before(t.tickAt) {
			t.tickAt = now.Add(c.cfg.ElectionTimeout / electionTicks)
			c.node.Tick()
			c.retrySnapshots(now)
			c.continueHandOver(now)
		}
	case !now.Before(t.electionAt):
		c.campaign(now)
	case t.role.leader != 0 && !now.Before(t.leaseUntil):
		_ = c.node.ForgetLeader() // so that this orderer may vote for another one
		t.role.leader = 0
	}
	if !now.Before(t.resendAt) {
		c.resend(now)
	}
	if !now.Before(t.reviewAt) {
		t.reviewAt = now.Add(c.cfg.ElectionTimeout / 2)
		c.gate.expire(now.Add(-c.cfg.ElectionTimeout))
		c.reviewLog(now)
		c.watchLeader(now)
	}
	c.flush(now)
}

// Deadline returns when Tick is due next. Zero means never.
func (c *Core) Deadline() time.Time {
	switch {
	case c.node == nil && c.self >= 0 && c.life.pending && !c.life.unsaved:
		return c.life.askAt
	case c.node == nil:
		return time.Time{}
	}
	t := &c.timer
	next := t.electionAt
	switch {
	case t.role.state == etcd.StateLeader:
		next = t.tickAt
	case t.role.leader != 0 && t.leaseUntil.Before(next):
		next = t.leaseUntil
	}
	if t.resendAt.Before(next) {
		next = t.resendAt
	}
	return next
}
