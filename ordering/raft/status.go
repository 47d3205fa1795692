package raft

import (
	"fmt"
	"time"

	etcd "go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/tracker"

	"grapevine/block"
)

// Status describes an orderer's view of its set, for the operator.
type Status struct {
	// Life identifies this orderer's incarnation after a loss of state. A change that adds the orderer to a set has to name it.
	Life      uint64
	Leads     bool
	Leader    block.PublicKey // zero: unknown
	Term      uint64
	Committed uint64 // height of the last committed block
	Signed    uint64 // height of the last block that this orderer has signed
	Sealed    uint64 // height of the ledger
	Orderers  []OrdererStatus
	// Waiting is why this orderer cannot sign another block yet; "": it waits only for transactions, or for the leader.
	Waiting string
	// Renewing means that the other orderers have to seal a block that gives this orderer a new life.
	Renewing bool
	// Halted is why this orderer takes no part in its set; "": it does, or is not in the set.
	Halted string
	// Repaired is why this orderer last replaced its log, which takes a faulty orderer or an old copy; "": it has not.
	Repaired string
}

// OrdererStatus describes another orderer.
type OrdererStatus struct {
	Key    block.PublicKey
	Heard  time.Time // when its last message arrived; zero: none has arrived in this set
	Signed uint64    // height of its last known signature
	// Behind is the number of log entries that it has not confirmed. Only the leader knows it.
	Behind uint64
}

// Status returns the status at a time.
func (c *Core) Status(now time.Time) Status {
	s := Status{Life: c.life.number, Signed: c.lock.Height, Sealed: c.sealed.Height, Waiting: c.halted, Halted: c.halted, Renewing: c.life.pending, Repaired: c.repairs.last}
	switch {
	case c.self < 0:
		s.Waiting = "this peer is not in the set of orderers"
		return s
	case c.frozen:
		s.Waiting = "it signs nothing more in this set, at the request of the administrators, who have to complete peer chain recover"
		return s
	case c.life.pending:
		s.Waiting += "; the other orderers have to seal a block with its new life"
		return s
	case c.node == nil:
		return s
	}
	r := c.timer.role
	s.Leads, s.Term, s.Committed = c.lead.leads(), r.term, c.chain.tip().Height
	if leader := fromRaftID(r.leader); leader >= 0 {
		s.Leader = c.set.Orderers[leader]
	}
	for i, key := range c.set.Orderers {
		if i != c.self {
			s.Orderers = append(s.Orderers, OrdererStatus{Key: key, Heard: c.heard[i], Signed: c.votes.latest[i].Height})
		}
	}
	if s.Leads {
		others := s.Orderers
		c.node.WithProgress(func(id uint64, _ etcd.ProgressType, p tracker.Progress) { // in the order of the set
			if i := fromRaftID(id); i != c.self && i < len(c.set.Orderers) {
				others[0].Behind = c.lastSent() - min(p.Match, c.lastSent())
				others = others[1:]
			}
		})
	}
	s.Waiting = c.waiting(now)
	return s
}

// hears reports whether another orderer has sent something lately.
func (c *Core) hears(now time.Time, i int) bool {
	return i != c.self && !c.heard[i].IsZero() && now.Sub(c.heard[i]) < 2*c.cfg.ElectionTimeout
}

// alive returns how many orderers have sent something lately, including this one.
func (c *Core) alive(now time.Time) int {
	alive := 1
	for i := range c.heard {
		if c.hears(now, i) {
			alive++
		}
	}
	return alive
}

// lockIsBlocked reports whether so many running orderers have signed other blocks at the height of the lock that its block cannot be
// sealed without the faulty orderer that has caused this.
func (c *Core) lockIsBlocked(now time.Time) bool {
	others := 0
	for i, s := range c.votes.heights[c.lock.Height] {
		if !s.ID.IsZero() && s.ID != c.lock.ID && c.hears(now, i) {
			others++
		}
	}
	return others > 0 && others >= len(c.set.Orderers)-c.set.Threshold
}

// waiting returns why no block is being ordered, or "".
func (c *Core) waiting(now time.Time) string {
	n, alive := len(c.set.Orderers), c.alive(now)
	tip := c.chain.tip()
	isBehind := c.chain.term < c.timer.role.term // the log may miss entries from before the leader's election
	switch {
	case c.lockIsBlocked(now):
		return fmt.Sprintf("orderers have signed different blocks at height %d, which takes a faulty orderer: if this lasts, the administrators have to replace it with peer chain recover", c.lock.Height)
	case c.timer.role.leader == 0:
		return fmt.Sprintf("the orderers elect a leader; %d of %d are active, and the quorum is %d", alive, n, c.set.Threshold)
	case c.lead.leads() && alive < c.set.Threshold: // the others hear only of the leader
		return fmt.Sprintf("%d of %d orderers are active, and the quorum is %d", alive, n, c.set.Threshold)
	case c.gate.held != nil:
		return fmt.Sprintf("%d proposed blocks have not arrived, or are being checked", len(c.gate.missing))
	case tip.Height < c.sealed.Height && isBehind:
		return fmt.Sprintf("the log ends with block %d, below the ledger", tip.Height)
	case c.chain.closed():
		return fmt.Sprintf("block %d ends the set, and is not sealed", tip.Height)
	case tip.Height > c.sealed.Height:
		return fmt.Sprintf("block %d has %d of %d signatures", tip.Height, c.votes.count(Lock{tip.Height, tip.ID}), c.set.Threshold)
	}
	return ""
}
