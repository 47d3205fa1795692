package raft

import (
	"time"

	etcd "go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
	"go.etcd.io/raft/v3/tracker"

	"grapevine/block"
)

// Receive handles a message from another orderer. From is the owner of the connection.
func (c *Core) Receive(now time.Time, from block.PublicKey, m *Message) {
	defer c.finish(now)
	if m.group != c.set.Start.ID {
		if c.early[from] != nil || len(c.early) < block.MaxSigners {
			c.early[from] = m
		}
		return
	}
	i := c.set.index(from)
	if i < 0 || i == c.self || c.node == nil {
		return
	}
	c.heard[i] = now
	c.receive(now, i, m)
	c.flush(now)
}

// receive handles a message of the current set. From is the index of the sender.
func (c *Core) receive(now time.Time, from int, m *Message) {
	if m.group != c.set.Start.ID {
		return
	}
	if m.signature != nil {
		c.receiveSignature(from, *m.signature)
		return
	}
	r := m.raft
	r.From, r.To = new(raftID(from)), new(raftID(c.self))
	if !c.plausible(now, r) {
		return
	}
	g := &c.gate
	if g.held != nil && fromLeader(r) && claimOf(r) == claimOf(g.held) {
		g.heardAt = now
	}
	switch r.GetType() {
	case raftpb.MsgApp, raftpb.MsgSnap:
		if len(g.queue) < maxQueued {
			g.queue = append(g.queue, r)
		}
		return
	case raftpb.MsgPreVote, raftpb.MsgPreVoteResp:
		if c.handleComplaint(now, r) {
			return
		}
	}
	c.step(now, r)
}

func fromLeader(m *raftpb.Message) bool {
	return m.GetType() == raftpb.MsgApp || m.GetType() == raftpb.MsgHeartbeat || m.GetType() == raftpb.MsgSnap
}

// isRival reports whether a message claims the leadership of a term in which this orderer follows another leader, or leads.
func (r role) isRival(m *raftpb.Message) bool {
	return m.GetTerm() == r.term && r.leader != 0 && r.leader != m.GetFrom()
}

// plausible reports whether an honest orderer can have sent a message. The library trusts its peers, and panics if messages
// contradict its log.
func (c *Core) plausible(now time.Time, m *raftpb.Message) bool {
	if m.GetTerm() == 0 || m.GetTerm() > c.maxTerm(now) {
		return false
	}
	isFromFalseLeader := fromLeader(m) && (claimOf(m) == c.gate.refused || c.timer.role.isRival(m))
	if isFromFalseLeader {
		return false
	}
	switch m.GetType() {
	case raftpb.MsgTimeoutNow:
		return claimOf(m) == claim{c.timer.role.leader, c.timer.role.term} && c.mayLead()
	case raftpb.MsgHeartbeat:
		// A leader only names entries that this orderer has confirmed to it after a sync.
		if term, _ := c.log.Term(c.log.last()); c.write != nil || m.GetCommit() > c.log.last() || term != m.GetTerm() {
			m.Commit = new(uint64(0))
		}
	case raftpb.MsgSnap:
		// Each entry has a block, or begins a term.
		base := baseOf(m.GetSnapshot())
		blocks := base.Tip.Height - c.set.Start.Height
		return base.Tip.Height >= c.set.Start.Height && base.Term > 0 && base.Term <= m.GetTerm() && base.Index <= blocks+base.Term
	case raftpb.MsgAppResp:
		if m.GetReject() && m.GetTerm() == c.lead.term && m.GetIndex() <= c.match(m.GetFrom()) {
			c.lead.amnesia++
			return false
		}
		return m.GetIndex() <= c.lastSent()
	}
	return true
}

// maxTermJump is how far a term may always be above this orderer's own.
const maxTermJump = 100

// maxTerm returns the greatest term that this orderer accepts: the microseconds since 1970. Without a limit, one message could use
// up all terms. The limit is the same for all orderers, so that each follows the others to any term that they have accepted. With
// a limit relative to its own term, a faulty orderer could lead one of them out of the others' reach.
func (c *Core) maxTerm(now time.Time) uint64 {
	return max(uint64(max(now.UnixMicro(), 0)), c.timer.role.term+maxTermJump)
}

// match returns the index of the last entry that an orderer has confirmed to this leader. An orderer that refuses an
// earlier entry has lost its state, and the library would send the entry again without a pause.
func (c *Core) match(id uint64) (index uint64) {
	c.node.WithProgress(func(other uint64, _ etcd.ProgressType, p tracker.Progress) {
		if other == id {
			index = p.Match
		}
	})
	return index
}

// lastSent returns the index of the last entry that a leader may have sent.
func (c *Core) lastSent() uint64 {
	if c.write != nil && c.write.ready != nil {
		if entries := c.write.ready.Entries; len(entries) > 0 {
			return entries[len(entries)-1].GetIndex()
		}
	}
	return c.log.last()
}

// step passes a message to the library.
func (c *Core) step(now time.Time, m *raftpb.Message) {
	_ = c.node.Step(m) // its errors are about local messages, which Decode refuses
	c.observeRole(now)
	if r := c.timer.role; fromLeader(m) && m.GetTerm() == r.term && r.leader == m.GetFrom() && r.state == etcd.StateFollower {
		c.restartElection(now)
	}
}
