package cutting

import (
	"time"

	"grapevine/block"
)

// Spacing keeps blocks apart by the network's min_block_interval. Unlike the waits of Core, it also holds for full blocks,
// and across leaders and restarts. The zero value is ready for use.
type Spacing struct {
	tip      block.Tip
	interval time.Duration
	seenAt   time.Time // when this orderer learned of the tip
}

// Appended records the tip of the ledger, and the interval that the rules of the next block have. A repeated call has
// no effect.
func (s *Spacing) Appended(now time.Time, tip block.Tip, interval time.Duration) {
	s.interval = interval
	if tip != s.tip && tip.Height > 0 {
		s.tip, s.seenAt = tip, now
	}
}

// NextCut returns when this orderer may cut the next block, or zero if no interval applies. It counts from the
// tip's own time, so that commits do not lengthen the interval, unless that time is ahead of this orderer's clock.
func (s *Spacing) NextCut() time.Time {
	if s.interval == 0 || s.tip.Height == 0 {
		return time.Time{}
	}
	age := max(s.seenAt.Sub(time.Unix(0, s.tip.TimeNano)), 0)
	return s.seenAt.Add(s.interval - age)
}

// Holds reports whether the interval holds the next block back, and until when. An early block follows one that is not in the
// ledger yet. It is held without a deadline, since the interval counts only for blocks in the ledger.
func (s *Spacing) Holds(now time.Time, isEarly bool) (until time.Time, isHeld bool) {
	if isEarly {
		return time.Time{}, s.interval > 0
	}
	if next := s.NextCut(); now.Before(next) {
		return next, true
	}
	return time.Time{}, false
}

// LeaderMayWait reports whether the leader may still be waiting for the interval, whatever its clock says.
func (s *Spacing) LeaderMayWait(now time.Time) bool { return now.Before(s.seenAt.Add(s.interval)) }
