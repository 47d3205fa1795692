package catchup

import (
	"time"

	"grapevine/dissemination/deadline"
)

// The time-out of a request adapts to slow answers, so that a neighbour can hold each range for 40 s. The chain may be waiting for one of
// several orderers, and the neighbour may be a faulty one. So such a peer also gives up the request for the next block if it has sent no request
// at all for maxHold. The answer is still used.

// maxHold is the time that an answer of MaxBytes takes at 3 Mbit/s.
const maxHold = 2 * minTimeout

// SetUrgent sets whether the chain may be waiting for this peer.
func (e *Engine) SetUrgent(on bool) { e.isUrgent = on }

// holder returns the request for the next block, and when it is given up. It returns nil if there is none, or if this peer has time.
func (e *Engine) holder() (holder *request, until time.Time) {
	if !e.isUrgent || e.idle {
		return nil, time.Time{}
	}
	for _, n := range e.peers {
		r := n.request
		if r == nil || r.late || r.old || r.snapshot {
			continue
		}
		if r.next == e.tip+1 && r.next <= r.to {
			holder = r
		}
		if at := r.sent.Add(maxHold); at.After(until) {
			until = at
		}
	}
	if holder == nil {
		return nil, time.Time{}
	}
	return holder, until
}

// holdDeadline returns when endHold is due; the zero time means never.
func (e *Engine) holdDeadline() time.Time {
	_, until := e.holder()
	return until
}

// endHold makes the request for the next block a late one, if that is due.
func (e *Engine) endHold(now time.Time) {
	if r, until := e.holder(); deadline.Due(until, now) {
		r.resumed = true // so that it remains late
		e.markLate(now, r)
	}
}
