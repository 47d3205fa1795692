package spread

import (
	"time"

	"grapevine/dissemination/deadline"
)

// A block may be decided, and lack only this orderer's signature. Repair and requests wait as long as leaves arrive, so that a faulty
// orderer could stop the chain by sending them slowly. So one of several orderers also checks the progress of a block at intervals. If there
// was too little, it requests all missing leaves from the next of the other orderers, whatever it expects from any neighbour.
const (
	// rescueInterval is the first interval. It doubles whenever all other orderers have been asked, since the own link may be slow.
	rescueInterval     = 500 * time.Millisecond
	maxRescueDoublings = 4
	// rescueIntervals is the number of intervals in which a part must arrive at its current rate (a guess).
	rescueIntervals = 8
)

// rescue is the state of the checks of a block's progress.
type rescue struct {
	at    time.Time // of the next check; zero: none
	asked int       // number of requests so far
}

// rescueIfSlow checks the progress of a block, if that is due.
func (q *requester) rescueIfSlow(now time.Time, b *entry) {
	if !deadline.Due(b.rescue.at, now) {
		return
	}
	others := q.idsOf(func(n *neighbour) bool { return q.orderers.Has(n.id) })
	c := b.neededPart()
	isSlow := (c.symbols-c.checked)*rescueIntervals < c.geometry.Data
	c.checked = c.symbols
	if missing := c.geometry.Data - c.symbols; isSlow && missing > 0 && !c.complete && len(others) > 0 {
		to := others[b.rescue.asked%len(others)]
		b.rescue.asked++
		q.sendRequest(now, b, c, to, c.chooseLeaves(newBitset(c.geometry.Leaves()), missing))
	}
	b.rescue.at = now.Add(rescueInterval << min(b.rescue.asked/max(len(others), 1), maxRescueDoublings))
}

// postpone moves the next check to a whole interval after a wait, since a block is not repaired while it waits.
func (r *rescue) postpone(until time.Time) {
	if !r.at.IsZero() {
		r.at = until.Add(rescueInterval)
	}
}
