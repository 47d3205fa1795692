package bft

import (
	"slices"
	"time"

	"grapevine/block"
)

// term is a run of blocks with one producer and the same orderers. It outlasts other changes of the rules: otherwise a leader could
// censor for as long as the administrators add a writer every second.
type term struct {
	since  time.Time // when this process saw its producer begin to lead
	height uint64    // the first height that this process has seen in it
	wishes []uint32  // the highest round that each orderer wishes for
	// adopted is the round that f+1 orderers wish for, and agreed the round that a quorum wishes for.
	adopted, agreed uint32
	reason          Reason // of this orderer's last wish
	reported        uint32 // the round of the last RoundChanged
}

// Reason is why an orderer has wished for another round.
type Reason uint8

// The reasons.
const (
	Followed   Reason = iota // other orderers wished for it first
	NoProposal               // the round timed out without a proposal
	NoBody                   // it timed out, and the proposed block had not arrived, or was invalid
	WrongTime                // it timed out, and the proposed block had a time far from this orderer's clock, or another producer
	NoQuorum                 // it timed out, and too few orderers had voted
	Waited                   // a transaction waited too long
	HandedOver               // the leader resigned
	Reasons                  // the number of reasons
)

// RoundChanged reports that this orderer has entered a round that is new in the term.
type RoundChanged struct {
	Height   uint64
	Round    uint32
	From, To block.PublicKey // the leaders
	Reason   Reason
}

// leader returns the index of a round's leader. The incumbent leads only round 0, so that a new block of a later round ends its term.
func (c *Core) leader(round uint32) int {
	if round == 0 {
		return c.incumbent
	}
	n := len(c.set.Orderers)
	return (c.incumbent + 1 + int(round-1)%max(n-1, 1)) % n
}

// complaint returns when this orderer wishes for the next round, or zero, and whether the cause is a waiting transaction.
func (c *Core) complaint() (at time.Time, isWatch bool) {
	if c.now.since.IsZero() || !c.isAble() || c.term.wishes[c.self] > c.state.Round || c.state.Round == maxRound {
		return at, false
	}
	if c.now.decided == nil {
		if at = c.now.since; c.offer() != nil { // the leader may have had nothing to propose before
			at = later(at, c.now.prompted)
		}
		at = at.Add(c.Timeout())

		// Congested links delay single blocks, which another leader would not cure. The watch still applies.
		if c.state.Round == 0 && c.offer() != nil && c.isLoaded(c.now.since) {
			at = at.Add(c.Timeout())
		}
	}
	first := earlier(c.watchEnds(), at)
	return first, !first.Equal(at)
}

// stall returns why the current round has not decided.
func (c *Core) stall() Reason {
	switch p := c.offer(); {
	case p == nil:
		return NoProposal
	case c.now.bodies[p.Block] == nil:
		return NoBody
	case c.state.Voted.IsZero() && c.mayVote():
		return WrongTime
	}
	return NoQuorum
}

// Leads reports whether this orderer leads its current round.
func (c *Core) Leads() bool {
	return c.takesPart() && c.isCurrent(&c.state) && c.leader(c.state.Round) == c.self
}

// Round returns this orderer's round at the next height.
func (c *Core) Round() uint32 {
	if !c.isCurrent(&c.state) {
		return 0
	}
	return c.state.Round
}

// Resign makes the other orderers enter the next round at once, if this orderer leads. The driver must not call it for every round:
// if several orderers did so, the rounds would change without a pause.
func (c *Core) Resign() {
	if c.Leads() {
		c.wish(c.state.Round+1, HandedOver)
	}
}

// SetCanCheck reports whether the driver can check blocks, which it can at first.
func (c *Core) SetCanCheck(can bool) { c.cannotCheck = !can }

// isAble reports whether this orderer can propose and vote.
func (c *Core) isAble() bool { return c.mayVote() && !c.cannotCheck }

// stepAside resigns if this orderer leads, and cannot propose a transaction that waits. It does so at most once in Config.Timeout, since
// otherwise the rounds could change without a pause.
func (c *Core) stepAside(now time.Time) {
	round := max(c.Round(), c.term.agreed)
	hasLostProposal := c.Leads() && !c.state.Voted.IsZero() && c.now.proposal == nil && c.now.decided == nil // in a restart
	isInTheWay := (!c.isAble() || hasLostProposal) && !c.watched.Arrival.IsZero() && c.leader(round) == c.self && c.term.wishes[c.self] <= round
	if isInTheWay && !now.Before(c.stepAsideAt) {
		c.stepAsideAt = now.Add(c.cfg.Timeout)
		c.wish(round+1, HandedOver)
	}
}

// giveUp wishes for a round, unless this orderer could not vote in it. So rounds change, and the time-out grows, only while a quorum can vote.
func (c *Core) giveUp(now time.Time, round uint32, why Reason) {
	if round = min(round, maxRound); round <= c.term.wishes[c.self] || !c.isAble() {
		return
	}
	// The reason does not tell whether the round has failed: the leader's own time-out looks like a resignation, and a resignation together
	// with a faulty orderer's wish looks like f+1 complaints.
	isRoundLate := !c.now.since.IsZero() && now.Sub(c.now.since) >= c.Timeout()/2
	watchEnds := c.watchEnds()
	isBatchLate := !watchEnds.IsZero() && watchEnds.Sub(now) <= c.Timeout()/2
	if isRoundLate || isBatchLate {
		c.noteFailure(now, c.leader(round-1))
	}
	c.wish(round, why)
}

func (c *Core) wish(round uint32, why Reason) {
	if round = min(round, maxRound); round > c.term.wishes[c.self] {
		c.term.reason = why
		c.noteWish(c.self, round)
	}
}

func (c *Core) noteWish(from int, round uint32) {
	t := &c.term
	if round <= t.wishes[from] {
		return
	}
	t.wishes[from] = round
	sorted, n := slices.Sorted(slices.Values(t.wishes)), len(t.wishes)
	t.adopted, t.agreed = sorted[n-1-c.set.faults()], sorted[n-c.quorum]
}

// synchronize wishes for rounds, and enters them.
func (c *Core) synchronize(now time.Time) {
	for c.isCurrent(&c.state) {
		round := c.state.Round
		switch at, isWatch := c.complaint(); {
		case at.IsZero() || now.Before(at):
		case isWatch:
			c.giveUp(now, round+1, Waited)
		default:
			c.giveUp(now, round+1, c.stall())
		}
		if c.term.wishes[c.leader(round)] > round {
			c.giveUp(now, round+1, c.resignation())
		}
		c.giveUp(now, c.term.adopted, Followed)
		if c.term.agreed <= round {
			return
		}
		c.enter(now, c.term.agreed)
	}
}

// resignation returns the reason for a wish of the leader. A leader also adopts the wishes of others.
func (c *Core) resignation() Reason {
	if c.term.adopted > c.state.Round && c.set.faults() > 0 {
		return Followed
	}
	return HandedOver
}

func (c *Core) enter(now time.Time, round uint32) {
	if round > c.term.reported {
		keys := c.set.Orderers
		c.term.reported = round
		c.window.roundChanged()
		c.emit(RoundChanged{c.height, round, keys[c.leader(c.state.Round)], keys[c.leader(round)], c.term.reason})
	}
	c.state.Round, c.state.Voted, c.now.proposal, c.dirty = round, block.ID{}, nil, true
	c.now.offered = time.Time{}
	if !c.now.since.IsZero() {
		c.now.since = later(now, c.now.dueAt)
	}
}
