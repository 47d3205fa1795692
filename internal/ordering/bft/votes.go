package bft

import (
	"cmp"
	"slices"
	"time"

	"grapevine/block"
)

// mayPropose reports whether this orderer leads a round that has no proposal yet.
func (c *Core) mayPropose() bool {
	// A proposal is not stored. After a restart, only the leader's own Prepare shows that it has made one.
	hasProposed := c.instance.proposal != nil || !c.state.Voted.IsZero()
	return c.Leads() && c.mayVote() && !hasProposed && c.instance.decided == nil
}

// changes returns the senders of the valid RoundChanges for this orderer's round, ascending by the rounds of their
// certificates. The result lower has the first of them, one fewer than a quorum, and candidates has the rest. Adding
// any one candidate to lower gives a quorum in which that candidate has the highest certificate.
func (c *Core) changes() (lower, candidates []int) {
	var all []int
	for i := range c.set.Orderers {
		if c.current(RoundChange, i) != nil {
			all = append(all, i)
		}
	}

	slots := c.instance.slots[RoundChange]
	slices.SortStableFunc(all, func(a, b int) int { return cmp.Compare(slots[a].Prepared, slots[b].Prepared) })

	split := min(len(all), c.quorum-1)
	return slices.Clip(all[:split]), all[split:] // an append to lower must not overwrite a candidate
}

// justification applies rule 2, Propose. It returns a proposal for the current round without its block, or nil if
// RoundChanges or their blocks are missing. If the proposal has a certificate, the leader must propose that block.
func (c *Core) justification() *Message {
	m := &Message{Vote: Vote{Kind: Propose, Height: c.height, Parent: c.parent.ID, Round: c.state.Round}}
	if m.Round == 0 {
		return m
	}

	slots := c.instance.slots[RoundChange]
	lower, candidates := c.changes()
	for _, highest := range candidates {
		// Rule changeNeedsBody: the leader chooses a quorum whose block it has, since a faulty orderer may name a block
		// that nobody has any more.
		m.Certificate = slots[highest].Certificate
		if m.Certificate != nil && !c.Holds(m.Certificate.Block) {
			continue
		}

		signers := append(lower, highest)
		slices.Sort(signers)
		for _, i := range signers {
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
		m.Block = m.Certificate.Block
		c.instance.proposal = m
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

// Propose proposes a valid block that the driver has drafted while WantsDraft is true. The driver holds and spreads the
// block.
func (c *Core) Propose(b Valid) {
	h := b.ValidHeader()
	c.instance.proposal = c.justification()
	c.instance.proposal.Block = h.ID()
	c.instance.bodies[c.instance.proposal.Block] = h
}

// offer returns the justified proposal of the current round, or nil.
func (c *Core) offer() *Message { return c.current(Propose, c.leader(c.state.Round)) }

// vouched returns the block that f+1 orderers have prepared in the current round, or zero. One of them is correct, and
// so has seen a justified proposal of it.
func (c *Core) vouched() block.ID {
	slots := c.instance.slots[Prepare]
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

// isAcceptable reports whether this orderer may prepare the valid block h of the leader's proposal p.
func (c *Core) isAcceptable(now time.Time, p *Message, h *block.Header) bool {
	// Rule repeatIgnoresClock: a block of an earlier round may be old. The leader has to repeat it, so a refusal would
	// stop the chain for good after an outage.
	if p.Certificate != nil {
		return true
	}

	// Rule ownBlock: a new block names its leader as the producer, since the producer leads the next height.
	isByLeader := h.Producer == c.set.Orderers[c.leader(p.Round)]
	return isByLeader && c.isTimely(now, h)
}

// isTimely reports whether a new block has an acceptable time.
func (c *Core) isTimely(now time.Time, h *block.Header) bool {
	// Rule timeBounds: the time is near this orderer's clock.
	earliest := now.Add(-MaxClockSkew).UnixNano()
	latest := now.Add(MaxClockSkew).UnixNano()

	// Rule timeAfterParent: times must increase, so the first time after the parent's is never too late.
	latest = max(latest, c.parent.TimeNano+1)

	return h.TimeNano >= earliest && h.TimeNano <= latest
}

// An orderer concludes that its clock is wrong after skewedRun decided blocks in succession whose times it would refuse
// by more than skewMargin. A faulty leader can choose a time that only some correct orderers accept, and a paused
// process sees two old blocks.
const (
	skewedRun  = 3
	skewMargin = 5 * time.Second
)

// compareClock compares the clock with the time of a decided block that this orderer has not prepared.
func (c *Core) compareClock(now time.Time, h *block.Header) {
	hasRefused := c.state.Voted.IsZero() && c.offer() != nil
	if hasRefused && now.Sub(h.Time()).Abs() > MaxClockSkew+skewMargin {
		c.skewed++
	}
}

// vote casts the votes that are due. It only changes the state: sendNew sends them after the sync.
func (c *Core) vote(now time.Time) {
	if c.state.Decided != nil {
		return
	}

	// A distant orderer prepares a block even if the others have decided it, since only its Prepares show that it could
	// carry the quorum.
	c.tryPrepare(now)

	if c.instance.decided == nil {
		c.tryCommit()
	} else {
		c.trySign(now)
	}
}

// tryPrepare applies rule 4, Prepare.
func (c *Core) tryPrepare(now time.Time) {
	proposal := c.offer()

	// Rule onePrepare: an orderer prepares one block in a round, so that no two blocks get a quorum in it.
	hasPrepared := !c.state.Voted.IsZero()
	if hasPrepared {
		return
	}

	var id block.ID
	var isAccepted bool
	if proposal != nil {
		id = proposal.Block
		isAccepted = c.Holds(id) && c.isAcceptable(now, proposal, c.instance.bodies[id])
	} else {
		// Follow the Prepares of others. Otherwise a leader could make an orderer look faulty, by leaving it out.
		id = c.vouched()
		isAccepted = c.Holds(id) && c.isTimely(now, c.instance.bodies[id])
	}
	if !isAccepted {
		return
	}

	c.state.Voted = id
	c.dirty = true
	c.skewed = 0
}

// tryCommit applies rule 5, Commit.
func (c *Core) tryCommit() {
	prepares := c.instance.quorums[Prepare]
	if prepares == nil {
		return
	}
	hasCommitted := c.state.Prepared != nil && c.state.Prepared.Round >= prepares.Round
	if hasCommitted {
		return
	}

	// Rule commitInRound: only Prepares of the current round count. This orderer's RoundChange has told the leader all
	// that it has committed in earlier rounds.
	isOfThisRound := prepares.Round == c.state.Round
	// Rule commitNeedsBody: the block is stored with the certificate, so that correct orderers have every decided block.
	hasBody := c.Holds(prepares.Block)

	if isOfThisRound && hasBody {
		c.state.Prepared = prepares
		c.dirty = true
	}
}

// trySign applies rule 6, Sign, as soon as this orderer has the decided block.
func (c *Core) trySign(now time.Time) {
	commits := c.instance.decided
	h := c.instance.bodies[commits.Block]
	if h == nil {
		return
	}

	c.state.Decided = commits
	c.dirty = true
	c.compareClock(now, h)
}

// trySeal applies rule 7, Seal. That is no vote, so an orderer that may not vote does it too.
func (c *Core) trySeal() {
	signs := c.instance.quorums[Sign]
	if signs == nil || c.instance.sealed {
		return
	}

	c.instance.sealed = true
	seal := &block.Seal{Kind: block.SealByOrderers, Signers: signs.Signers, Signatures: signs.Signatures}
	c.emit(Seal{c.height, signs.Block, seal})
}
