package backlog

import (
	"math/bits"
	"slices"
	"strconv"
	"time"
)

const (
	// MinAllowance is the allowance of an application that has shown nothing yet.
	MinAllowance = 256
	// maxAllowance is more than a peer can verify within Limit.
	maxAllowance = 1 << 20
	// minSample is the least number of transactions that shows an application's speed.
	minSample = MinAllowance / 2
)

// speed measures an allowance. The zero value is ready for use.
type speed struct {
	allowance int

	// Of the current sample:
	txs  int
	took time.Duration
}

// executed records a block. The allowance rises at once, but falls only after a whole span: one slow write says little.
func (s *speed) executed(txs int, took time.Duration) {
	s.txs += txs
	s.took += took
	if s.txs < minSample {
		return
	}

	// A power of two rarely changes. It is rounded up, so that clients can keep the application busy.
	cost := max(s.took/time.Duration(s.txs), 1)
	shown := int(min(uint64(1)<<bits.Len64(uint64(Limit/cost)), maxAllowance))

	if s.took >= span {
		*s = speed{allowance: shown}
	} else {
		s.allowance = max(s.allowance, shown)
	}
}

// Allowance returns the greatest allowance that half of the orderers grant. It takes a claim in decimal for each orderer.
// One that claims nothing sets no limit.
func Allowance(claims []string) (txs int, isLimited bool) {
	var allowances []int
	for _, claim := range claims {
		if allowance, err := strconv.Atoi(claim); err == nil {
			allowances = append(allowances, max(allowance, MinAllowance))
		}
	}

	majority := len(claims)/2 + 1
	if len(allowances) < majority {
		return 0, false
	}
	slices.Sort(allowances)
	return allowances[majority-1], true
}

// Budget is a token bucket that holds one allowance, and refills within Limit. The zero value is full.
type Budget struct {
	spent float64
	at    time.Time
}

// Take spends the budget on up to txs transactions, and returns their number.
func (b *Budget) Take(now time.Time, allowance, txs int) int {
	size := float64(allowance)
	refill := size * now.Sub(b.at).Seconds() / Limit.Seconds()
	b.spent = min(max(b.spent-refill, 0), size)
	b.at = now

	taken := int(min(float64(txs), size-b.spent))
	b.spent += float64(taken)
	return taken
}

// Refund returns what Take has spent on transactions that were not accepted.
func (b *Budget) Refund(txs int) { b.spent = max(b.spent-float64(txs), 0) }
