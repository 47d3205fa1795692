package spread

import "time"

// Faulty orderers can leave many proposed blocks incomplete. Reports and offers for all of them would exceed the rate limit of an honest
// neighbour's lane, and the request for a block that the chain needs would wait behind them. So their total rate is limited. The blocks of
// the incumbent, which has signed the last accepted coded block, have a budget of their own.
const (
	// The minimum mean intervals between two rounds of MissingShards. A neighbour reads one in 20 ms, after a burst of 100.
	incumbentRoundInterval = 40 * time.Millisecond
	otherRoundInterval     = 100 * time.Millisecond
	roundBurst             = 16
)

// isIncumbents reports whether the incumbent has signed a block.
func (s *Spreader) isIncumbents(b *entry) bool { return b.block.Signer == s.incumbent }

// spendRound counts a round of MissingShards for a block, and reports whether the budget allows it.
func (s *Spreader) spendRound(now time.Time, b *entry) bool {
	if !s.orderers.NeedSeal {
		return true
	}
	paidUntil, interval := &s.otherRoundsUntil, otherRoundInterval
	if s.isIncumbents(b) {
		paidUntil, interval = &s.incumbentRoundsUntil, incumbentRoundInterval
	}
	debt := max(paidUntil.Sub(now), 0)
	if debt >= roundBurst*interval {
		return false
	}
	*paidUntil = now.Add(debt + interval)
	return true
}

// requestUnoffered replaces a round of MissingShards that the budget does not allow: a correct leader can have more blocks under repair than
// that. It requests as many of the overdue leaves as are needed. A request costs a neighbour's lane a twentieth of a report.
func (s *Spreader) requestUnoffered(now time.Time, b *entry, c *codedPart, missing int, overdue []int) {
	var leaves []int
	for _, leaf := range overdue {
		if n := c.missingSymbols(leaf); missing > 0 && n > 0 {
			leaves, missing = append(leaves, leaf), missing-n
		}
	}
	s.requestLeaves(now, b, c, leaves)
}

// scheduleOffers sets when the new leaves of a block are offered. All incomplete blocks with the same budget together cause as many offers
// as one block.
func (s *Spreader) scheduleOffers(now time.Time, b *entry) {
	if len(b.repair.needs) == 0 || !b.repair.announceAt.IsZero() {
		return
	}
	delay := availableDelay
	for _, x := range s.timed {
		if s.orderers.NeedSeal && x != b && !x.body.complete && len(x.repair.needs) > 0 && s.isIncumbents(x) == s.isIncumbents(b) {
			delay += availableDelay
		}
	}
	b.repair.announceAt = now.Add(delay)
}
