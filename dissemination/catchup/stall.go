package catchup

import (
	"time"

	"grapevine/dissemination/deadline"
)

// The old blocks that a peer fetches are chosen by what its neighbours claim to have. So the goal has a time-out, and the next goal
// does not rely on the same claims.

const (
	// backfillPatience is how long the engine waits for the next old block, or for the chain summary below it. It is several times minPenalty, so
	// that a neighbour can fail and be asked again.
	backfillPatience = 30 * time.Second
	// doubtTime is how long FirstBackfill ignores the neighbours whose claims may have caused a stall (a guess).
	doubtTime = 2 * time.Minute
)

// record is what the stalls since the beginning of a doubtTime say about a neighbour's claims.
type record uint8

const (
	untested record = iota // the neighbour has connected after the last stall: it may be the same peer with another identity
	credible               // it did not claim the missing block
	refuted                // it claimed the missing block
)

// stallDeadline returns when the backfill stalls or the doubts end; the zero time means never.
func (e *Engine) stallDeadline() time.Time {
	if b := e.backfill; b != nil && !b.waitingSince.IsZero() {
		return deadline.Earliest(e.doubtUntil, e.peers.patienceEnds(b.waitingSince, backfillPatience))
	}
	return e.doubtUntil
}

// checkStall ends the backfill if it has waited for too long, and the doubts if they are old.
func (e *Engine) checkStall(now time.Time) {
	if deadline.Due(e.doubtUntil, now) {
		e.doubtUntil = time.Time{}
		for _, n := range e.peers {
			n.record = untested
		}
	}

	b := e.backfill
	isWaiting := b != nil && !b.waitingSince.IsZero()
	if !isWaiting || now.Before(e.peers.patienceEnds(b.waitingSince, backfillPatience)) {
		return
	}

	e.backfill = nil
	e.stalled = true
	if !b.onlyIDs { // otherwise the ledger has set the goal, and no claim
		e.doubtClaims(now, max(b.snapshot, b.tip+1))
	}
}

// doubtClaims records which neighbours claim a block that nobody has sent.
func (e *Engine) doubtClaims(now time.Time, height uint64) {
	if e.doubtUntil.IsZero() {
		e.doubtUntil = now.Add(doubtTime)
	}

	for _, n := range e.peers {
		if n.base <= height {
			n.record = refuted
		} else if n.record == untested {
			n.record = credible
		}
	}
}

// believes reports whether a neighbour's first block may set a goal for the backfill.
func (e *Engine) believes(n *neighbour) bool { return e.doubtUntil.IsZero() || n.record == credible }
