package divergence

import (
	"maps"
	"time"
)

const (
	// The pause between two rounds of requests doubles from minPause to maxPause.
	minPause = time.Second
	maxPause = 30 * time.Second
	// maxUncertified is the number of blocks without a certificate at which a round ends. With random results, every block is one.
	maxUncertified = 4
)

// Inquiry decides when to ask the orderers for outcomes, and for which blocks. It asks in rounds, from the last disputed block
// backwards. Whatever the orderers claim, it does not ask again about a block that they have confirmed. Its zero value is ready for use.
type Inquiry struct {
	confirmed map[uint64]bool // by height, from floor on
	floor     uint64          // the first height that claims can still dispute

	left        Dispute // what the round has yet to examine
	uncertified int     // in this round

	pause time.Duration
	due   time.Time // of the next round
}

// IsDue reports whether the pause after the last round is over.
func (q *Inquiry) IsDue(now time.Time) bool { return !now.Before(q.due) }

// Begin begins a round.
func (q *Inquiry) Begin(d Dispute) {
	q.floor = max(q.floor, d.Last-min(d.Last, window)+1)
	maps.DeleteFunc(q.confirmed, func(height uint64, _ bool) bool { return height < q.floor })

	q.left = Dispute{First: max(d.First, q.floor), Last: d.Last}
	q.uncertified = 0
}

// Next returns the height of the next block to ask about, or 0 at the end of the round.
func (q *Inquiry) Next() uint64 {
	for q.left.Last >= q.left.First && q.uncertified < maxUncertified {
		height := q.left.Last
		q.left.Last--
		if !q.confirmed[height] {
			return height
		}
	}
	return 0
}

// Confirmed records that a quorum has signed this replica's outcome of a block.
func (q *Inquiry) Confirmed(height uint64) {
	if q.confirmed == nil {
		q.confirmed = map[uint64]bool{}
	}
	q.confirmed[height] = true
}

// Uncertified records that no quorum has agreed on a block. The next round asks again, since replicas return and are repaired.
func (q *Inquiry) Uncertified() { q.uncertified++ }

// End begins the pause after a round.
func (q *Inquiry) End(now time.Time) {
	if wasQuiet := now.Sub(q.due) > 4*maxPause; wasQuiet {
		q.pause = 0
	}
	q.pause = min(max(2*q.pause, minPause), maxPause)
	q.due = now.Add(q.pause)
}
