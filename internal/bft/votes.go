package bft

import (
	"time"

	"grapevine/block"
)

// mayPropose reports whether this orderer leads a round that has no proposal yet.
func (c *Core) mayPropose() bool {
	return c.Leads() && c.mayVote() && c.now.proposal == nil && c.state.Voted.IsZero() && c.now.decided == nil
}

// justification returns a proposal for the current round without its block, or nil if RoundChanges are missing.
func (c *Core) justification() *Message {
	m := &Message{Vote: Vote{Kind: Propose, Height: c.height, Parent: c.parent.ID, Round: c.state.Round}}
	if m.Round == 0 {
		return m
	}
	for i := range c.set.Orderers {
		change := c.current(RoundChange, i)
		if change == nil || len(m.Changes) == c.quorum {
			continue
		}
		x := change.Certificate
		if x != nil && c.now.bodies[x.Block] == nil && !c.off(changeNeedsBody) {
			continue
		}
		m.Changes = append(m.Changes, Change{uint8(i), change.Prepared, change.Signature})
		if x != nil && (m.Certificate == nil || x.Round > m.Certificate.Round) {
			m.Certificate = x
		}
	}
	if len(m.Changes) < c.quorum {
		return nil
	}
	return m
}

// proposeAgain proposes the block of an earlier round, if that may have been decided.
func (c *Core) proposeAgain() {
	if !c.mayPropose() || c.state.Round == 0 {
		return
	}
	if m := c.justification(); m != nil && m.Certificate != nil {
		m.Block, c.now.proposal = m.Certificate.Block, m
	}
}

// WantsDraft reports whether this orderer would propose a new block.
func (c *Core) WantsDraft() bool {
	if !c.mayPropose() {
		return false
	}
	m := c.justification()
	return m != nil && m.Certificate == nil
}

// Propose proposes a valid block that the driver has drafted while WantsDraft is true. The driver holds and spreads the block.
func (c *Core) Propose(b Valid) {
	h := b.ValidHeader()
	c.now.proposal = c.justification()
	c.now.proposal.Block = h.ID()
	c.now.bodies[c.now.proposal.Block] = h
}

// offer returns the justified proposal of the current round, or nil.
func (c *Core) offer() *Message { return c.current(Propose, c.leader(c.state.Round)) }

// isAcceptable reports whether this orderer may prepare a valid block that the leader has proposed.
func (c *Core) isAcceptable(now time.Time, p *Message, h *block.Header) bool {
	isRepeated := p.Certificate != nil
	if isRepeated && !c.off(repeatIgnoresClock) { // otherwise an outage would stop the chain for good
		return true
	}
	if !isRepeated && h.Producer != c.set.Orderers[c.leader(p.Round)] && !c.off(ownBlock) {
		return false
	}
	earliest, latest := now.Add(-MaxClockSkew).UnixNano(), now.Add(MaxClockSkew).UnixNano()
	if !c.off(timeAfterParent) {
		latest = max(latest, c.parent.TimeNano+1)
	}
	return h.TimeNano >= earliest && h.TimeNano <= latest || c.off(timeBounds)
}

// vote changes the state, from which send computes the messages after the sync.
func (c *Core) vote(now time.Time) {
	s := &c.state
	if x := c.now.decided; x != nil {
		if s.Decided == nil && c.now.bodies[x.Block] != nil {
			s.Decided, c.dirty = x, true
		}
		return
	}
	if p := c.offer(); p != nil && (s.Voted.IsZero() || c.off(onePrepare) && s.Voted != p.Block) {
		if h := c.now.bodies[p.Block]; h != nil && c.isAcceptable(now, p, h) {
			s.Voted, c.dirty = p.Block, true
		}
	}
	x := c.now.quorums[Prepare]
	if x == nil || s.Prepared != nil && s.Prepared.Round >= x.Round {
		return
	}
	isInRound := x.Round == s.Round || x.Round < s.Round && c.off(commitInRound)
	if isInRound && (c.now.bodies[x.Block] != nil || c.off(commitNeedsBody)) {
		s.Prepared, c.dirty = x, true
	}
}
