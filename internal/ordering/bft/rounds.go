package bft

import (
	"slices"
	"time"

	"grapevine/block"
)

// term is a run of blocks with one producer and the same orderers. It outlasts other changes of the rules: otherwise a
// leader could censor for as long as the administrators add a writer every second.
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

// leader applies rule 1, Leader: it returns the index of a round's leader.
func (c *Core) leader(round uint32) int {
	if round == 0 {
		return c.incumbent
	}

	// Rule skipIncumbent: later rounds rotate among the other orderers, so that a new block in one of them ends the term.
	n := len(c.set.Orderers)
	turn := int(round-1) % max(n-1, 1)
	return (c.incumbent + 1 + turn) % n
}

// complaint returns when this orderer wishes for the next round, or zero, and whether the cause is a waiting transaction.
func (c *Core) complaint() (at time.Time, isWatch bool) {
	isIdle := c.instance.since.IsZero()
	if isIdle || !c.isAble() {
		return time.Time{}, false
	}
	hasGivenUp := c.term.wishes[c.self] > c.state.Round
	if hasGivenUp || c.state.Round == maxRound {
		return time.Time{}, false
	}

	// Rule roundTimer: a round that does not decide within the time-out causes a wish.
	var timesOut time.Time
	if c.instance.decided == nil {
		timesOut = c.roundEnds()
	}

	at = earlier(c.watchEnds(), timesOut)
	return at, !at.Equal(timesOut)
}

// roundEnds returns when the current round of a busy orderer times out.
func (c *Core) roundEnds() time.Time {
	if c.offer() == nil {
		return c.instance.since.Add(c.Timeout())
	}

	// The leader may have had nothing to propose until it was handed a transaction.
	end := later(c.instance.since, c.instance.prompted).Add(c.Timeout())

	// Congested links delay single blocks, which another leader would not cure. The watch still applies.
	if c.state.Round == 0 && c.isLoaded(c.instance.since) {
		end = end.Add(c.Timeout())
	}
	return end
}

// stall returns why the current round has not decided.
func (c *Core) stall() Reason {
	switch p := c.offer(); {
	case p == nil:
		return NoProposal
	case c.instance.bodies[p.Block] == nil:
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

// Resign makes the other orderers enter the next round at once, if this orderer leads. The driver must not call it for
// every round: if several orderers did so, the rounds would change without a pause.
func (c *Core) Resign() {
	if c.Leads() {
		c.wish(c.state.Round+1, HandedOver)
	}
}

// SetCanCheck reports whether the driver can check blocks, which it can at first.
func (c *Core) SetCanCheck(can bool) { c.cannotCheck = !can }

// isAble reports whether this orderer can propose and vote.
func (c *Core) isAble() bool { return c.mayVote() && !c.cannotCheck }

// stepAside spares the other orderers a time-out. Rule stepAside: a leader that cannot propose a waiting transaction
// resigns.
func (c *Core) stepAside(now time.Time) {
	// A restart loses the proposal, and keeps the Prepare that rules out another one.
	hasLostProposal := c.Leads() && !c.state.Voted.IsZero() && c.instance.proposal == nil && c.instance.decided == nil
	cannotPropose := !c.isAble() || hasLostProposal

	// An orderer whose state is Ahead enters no round, so the wishes tell which round the others are in.
	round := max(c.Round(), c.term.agreed)
	stillLeads := c.leader(round) == c.self && c.term.wishes[c.self] <= round
	isTxWaiting := !c.watched.Arrival.IsZero()
	isInTheWay := cannotPropose && isTxWaiting && stillLeads

	// At most once in the least time-out, since otherwise the rounds could change without a pause.
	if isInTheWay && !now.Before(c.stepAsideAt) {
		c.stepAsideAt = now.Add(c.cfg.Timeout)
		c.wish(round+1, HandedOver)
	}
}

// giveUp wishes for a round, unless this orderer could not vote in it. So rounds change, and the time-out grows, only
// while a quorum can vote.
func (c *Core) giveUp(now time.Time, round uint32, why Reason) {
	round = min(round, maxRound)
	if round <= c.term.wishes[c.self] || !c.isAble() {
		return
	}

	// The reason does not tell whether the round has failed: the leader's own time-out looks like a resignation, and a
	// resignation together with a faulty orderer's wish looks like f+1 complaints.
	isRoundLate := !c.instance.since.IsZero() && now.Sub(c.instance.since) >= c.Timeout()/2
	watchEnds := c.watchEnds()
	isBatchLate := !watchEnds.IsZero() && watchEnds.Sub(now) <= c.Timeout()/2
	if isRoundLate || isBatchLate {
		c.noteFailure(now, c.leader(round-1))
	}

	c.wish(round, why)
}

// wish raises this orderer's wish to a round. A wish binds nobody: the orderer keeps voting in its current round.
func (c *Core) wish(round uint32, why Reason) {
	round = min(round, maxRound)
	if round > c.term.wishes[c.self] {
		c.term.reason = why
		c.noteWish(c.self, round)
	}
}

// noteWish records an orderer's wish, which also counts for all lower rounds.
func (c *Core) noteWish(from int, round uint32) {
	t := &c.term
	if round <= t.wishes[from] {
		return
	}
	t.wishes[from] = round

	// At least k orderers wish for the round sorted[n-k].
	sorted := slices.Sorted(slices.Values(t.wishes))
	n := len(sorted)

	// Rule adoptNeedsMany: it takes f+1 wishes, so that one of them is a correct orderer's.
	t.adopted = sorted[n-(c.set.faults()+1)]
	t.agreed = sorted[n-c.quorum]
}

// synchronize wishes for rounds, and enters them.
func (c *Core) synchronize(now time.Time) {
	for c.isCurrent(&c.state) {
		round := c.state.Round

		at, isWatch := c.complaint()
		isOverdue := !at.IsZero() && !now.Before(at)
		if isOverdue && isWatch {
			c.giveUp(now, round+1, Waited)
		} else if isOverdue {
			c.giveUp(now, round+1, c.stall())
		}

		// Rule adoptResignation: the leader's own wish is adopted at once, so that a planned stop costs no time-out.
		hasLeaderResigned := c.term.wishes[c.leader(round)] > round
		if hasLeaderResigned {
			c.giveUp(now, round+1, c.resignation())
		}

		// Rule adoptWishes: an orderer joins f+1 others even without a complaint of its own, so that they get a quorum.
		c.giveUp(now, c.term.adopted, Followed)

		// Rule enterByQuorum: it enters a round only when a quorum wishes for it, so that it never runs ahead alone.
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

// enter begins a later round. State.Prepared remains, since the RoundChange has to report it.
func (c *Core) enter(now time.Time, round uint32) {
	// Wishes last for the term, so each of its heights enters the same round again. Only the first time is a change.
	if round > c.term.reported {
		keys := c.set.Orderers
		c.term.reported = round
		c.window.roundChanged()
		c.emit(RoundChanged{c.height, round, keys[c.leader(c.state.Round)], keys[c.leader(round)], c.term.reason})
	}

	c.state.Round = round
	c.state.Voted = block.ID{}
	c.dirty = true

	c.instance.proposal = nil
	c.instance.offered = time.Time{}
	isTimerRunning := !c.instance.since.IsZero()
	if isTimerRunning {
		c.instance.since = later(now, c.instance.dueAt)
	}
}
