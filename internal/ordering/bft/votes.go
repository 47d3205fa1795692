package bft

import (
	"cmp"
	"slices"
	"time"

	"grapevine/block"
)

// mayPropose reports whether this orderer leads a round that has no proposal yet.
func (c *Core) mayPropose() bool {
	return c.Leads() && c.mayVote() && c.now.proposal == nil && c.state.Voted.IsZero() && c.now.decided == nil
}

// changes returns the senders of the valid RoundChanges for this orderer's round, ascending by the rounds of their certificates. It splits
// them: any of the candidates completes a quorum with the lower ones, and then has its highest certificate.
func (c *Core) changes() (lower, candidates []int) {
	var all []int
	for i := range c.set.Orderers {
		if c.current(RoundChange, i) != nil {
			all = append(all, i)
		}
	}
	slots := c.now.slots[RoundChange]
	slices.SortStableFunc(all, func(a, b int) int { return cmp.Compare(slots[a].Prepared, slots[b].Prepared) })
	split := min(len(all), c.quorum-1)
	return all[:split:split], all[split:]
}

// justification returns a proposal for the current round without its block, or nil if RoundChanges are missing, or their blocks.
func (c *Core) justification() *Message {
	m := &Message{Vote: Vote{Kind: Propose, Height: c.height, Parent: c.parent.ID, Round: c.state.Round}}
	if m.Round == 0 {
		return m
	}
	slots := c.now.slots[RoundChange]
	lower, candidates := c.changes()
	for _, highest := range candidates {
		if m.Certificate = slots[highest].Certificate; m.Certificate != nil && !c.Holds(m.Certificate.Block) {
			continue
		}
		for _, i := range slices.Sorted(slices.Values(append(lower, highest))) {
			m.Changes = append(m.Changes, Change{uint8(i), slots[i].Prepared, slots[i].Signature})
		}
		return m
	}
	return nil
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

// vouched returns the block that f+1 orderers have prepared in the current round, or zero. One of them is correct, and so has seen a
// justified proposal of it.
func (c *Core) vouched() block.ID {
	slots := c.now.slots[Prepare]
	for _, s := range slots {
		if s.Message == nil || s.Round != c.state.Round {
			continue
		}
		count := 0
		for _, other := range slots {
			if other.Message != nil && other.Vote == s.Vote {
				count++
			}
		}
		if count > c.set.faults() {
			return s.Block
		}
	}
	return block.ID{}
}

// isAcceptable reports whether this orderer may prepare a valid block that the leader has proposed.
func (c *Core) isAcceptable(now time.Time, p *Message, h *block.Header) bool {
	if p.Certificate != nil { // a repeated block may be old: otherwise an outage would stop the chain for good
		return true
	}
	return h.Producer == c.set.Orderers[c.leader(p.Round)] && c.isTimely(now, h)
}

// isTimely reports whether the time of a new block is near the clock.
func (c *Core) isTimely(now time.Time, h *block.Header) bool {
	earliest, latest := now.Add(-MaxClockSkew).UnixNano(), now.Add(MaxClockSkew).UnixNano()
	return h.TimeNano >= earliest && h.TimeNano <= max(latest, c.parent.TimeNano+1)
}

// An orderer concludes that its clock is wrong after skewedRun decided blocks in succession whose times it would refuse by more than
// skewMargin. A faulty leader can choose a time that only some correct orderers accept, and a paused process sees two old blocks.
const (
	skewedRun  = 3
	skewMargin = 5 * time.Second
)

// compareClock compares the clock with the time of a decided block that this orderer has not prepared.
func (c *Core) compareClock(now time.Time, h *block.Header) {
	if c.state.Voted.IsZero() && c.offer() != nil && now.Sub(h.Time()).Abs() > MaxClockSkew+skewMargin {
		c.skewed++
	}
}

// vote changes the state, from which send computes the messages after the sync.
func (c *Core) vote(now time.Time) {
	s := &c.state
	if s.Decided != nil {
		return
	}
	// A distant orderer prepares a block even if the others have decided it, since only its Prepares show that it could carry the quorum.
	if p := c.offer(); p != nil && s.Voted.IsZero() {
		if h := c.now.bodies[p.Block]; h != nil && c.isAcceptable(now, p, h) {
			s.Voted, c.dirty, c.skewed = p.Block, true, 0
		}
	} else if s.Voted.IsZero() { // otherwise a leader could make an orderer look faulty, by leaving it out
		id := c.vouched()
		if h := c.now.bodies[id]; h != nil && c.isTimely(now, h) {
			s.Voted, c.dirty, c.skewed = id, true, 0
		}
	}
	if x := c.now.decided; x != nil {
		if h := c.now.bodies[x.Block]; h != nil {
			s.Decided, c.dirty = x, true
			c.compareClock(now, h)
		}
		return
	}
	x := c.now.quorums[Prepare]
	if x == nil || s.Prepared != nil && s.Prepared.Round >= x.Round {
		return
	}
	if x.Round == s.Round && c.now.bodies[x.Block] != nil {
		s.Prepared, c.dirty = x, true
	}
}
