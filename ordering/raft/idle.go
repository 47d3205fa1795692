package raft

import (
	"math/bits"
	"time"

	etcd "go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
)

const (
	// slowBlockFactor is how much longer a leader is given if it has proposed a block: under overload blocks are slow, and an
	// election would only delay them.
	slowBlockFactor = 6
	// maxDoublings is how often the time that a leader is given doubles while new leaders do no better.
	maxDoublings = 6
)

// idleness decides when a leader that orders nothing is replaced.
//
// A follower whose pool has had a transaction for too long asks the others with a pre-vote, and goes on following. Only those who
// have waited too long themselves agree. If the leader cannot commit a block without them, the follower stands for election. So
// a transaction in one pool causes no election, and the next leader has something to propose.
type idleness struct {
	since     time.Time // when transactions began to wait for the current leader's next block; zero: none wait
	doublings uint
	askAt     time.Time // when this orderer asks the others next
	agreed    uint64    // bit set, by index, of those who have agreed to the last question; zero: there is no question
}

// patience returns how long transactions may wait for the leader.
func (c *Core) patience() time.Duration {
	d := c.cfg.MaxIdle << c.idle.doublings
	if tip, _ := c.log.tipAt(c.log.last()); tip.Height > c.sealed.Height || c.gate.held != nil {
		return slowBlockFactor * d
	}
	return d
}

// leaderIsIdle reports whether this orderer follows a leader for which transactions have waited too long.
func (c *Core) leaderIsIdle(now time.Time) bool {
	r := c.timer.role
	return r.state == etcd.StateFollower && r.leader != 0 && !c.idle.since.IsZero() && now.Sub(c.idle.since) >= c.patience()
}

// restart begins the wait anew, after a block or an election.
func (i *idleness) restart() { i.since, i.askAt, i.agreed = time.Time{}, time.Time{}, 0 }

// noteElection restarts the wait in a new term. If transactions had waited too long, the next leader is given more time.
func (i *idleness) noteElection(now time.Time, maxIdle time.Duration) {
	if !i.since.IsZero() && now.Sub(i.since) >= maxIdle<<i.doublings {
		i.doublings = min(i.doublings+1, maxDoublings)
	}
	i.restart()
}

// noteBlock restarts the wait after a sealed block.
func (i *idleness) noteBlock(now time.Time, maxIdle time.Duration) {
	if i.since.IsZero() || now.Sub(i.since) < maxIdle {
		i.doublings = 0
	}
	i.restart()
}

// watchLeader looks at the pool, and asks the others if the leader is idle.
func (c *Core) watchLeader(now time.Time) {
	i := &c.idle
	switch {
	case c.cfg.Pending == nil || c.timer.role.leader == 0 || !c.cfg.Pending():
		i.restart()
	case i.since.IsZero():
		i.since = now
	case !c.leaderIsIdle(now) || !c.mayLead():
	case i.askAt.IsZero(): // in turns, so that two rarely stand at once
		i.askAt = now.Add(time.Duration(c.turn()) * c.cfg.ElectionTimeout)
	case !now.Before(i.askAt):
		i.askAt, i.agreed = now.Add(time.Duration(len(c.set.Orderers))*c.cfg.ElectionTimeout), 0
		last := c.log.last()
		logTerm, _ := c.log.Term(last)
		for other := range c.set.Orderers {
			if id := raftID(other); other != c.self && id != c.timer.role.leader {
				c.sendRaft(&raftpb.Message{Type: raftpb.MsgPreVote.Enum(), To: new(id), Term: new(c.timer.role.term + 1), LogTerm: new(logTerm), Index: new(last)})
			}
		}
		c.countAgreement(now, c.self)
	}
}

// handleComplaint handles a pre-vote or its answer if the leader is idle, and reports whether it has done so. The library would
// ignore them, since it hears the leader.
func (c *Core) handleComplaint(now time.Time, m *raftpb.Message) bool {
	if m.GetTerm() != c.timer.role.term+1 || m.GetReject() || !c.leaderIsIdle(now) {
		return false
	}
	last := c.log.last()
	logTerm, _ := c.log.Term(last)
	switch {
	case m.GetType() == raftpb.MsgPreVoteResp:
		if c.idle.agreed != 0 {
			c.countAgreement(now, fromRaftID(m.GetFrom()))
		}
	case m.GetLogTerm() > logTerm || (m.GetLogTerm() == logTerm && m.GetIndex() >= last):
		c.sendRaft(&raftpb.Message{Type: raftpb.MsgPreVoteResp.Enum(), To: m.From, Term: m.Term})
	}
	return true
}

// countAgreement notes that an orderer has waited too long. With enough of them this orderer stands for election as after a
// hand-over, in which the others vote although they hear the leader.
func (c *Core) countAgreement(now time.Time, orderer int) {
	c.idle.agreed |= 1 << orderer
	if bits.OnesCount64(c.idle.agreed) > len(c.set.Orderers)-c.set.Threshold && c.mayLead() {
		r := c.timer.role
		c.step(now, &raftpb.Message{Type: raftpb.MsgTimeoutNow.Enum(), From: new(r.leader), To: new(raftID(c.self)), Term: new(r.term)})
	}
}
