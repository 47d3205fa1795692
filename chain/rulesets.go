package chain

import (
	"slices"
	"sort"
	"sync/atomic"
)

// ruleSet holds rules and the first height to which they apply.
type ruleSet struct {
	from  uint64
	rules *Rules
}

// ruleSets are the rules of a chain at all heights. An orderer may renew its life once a minute, so a chain can have hundreds of
// thousands of sets, and no method may take time in proportion to their number. A ruleSets value is immutable.
type ruleSets struct {
	all     []ruleSet     // ascending by height
	used    *atomic.Int64 // number of elements in all's array that any value uses
	amended []ruleSet     // the genesis rules and the administrators' changes: all without the renewals
}

func newRuleSets(r *Rules) ruleSets {
	first := []ruleSet{{1, r}}
	return ruleSets{all: first, used: new(atomic.Int64), amended: first}
}

// last returns the rules after the last closing block.
func (s ruleSets) last() *Rules { return s.all[len(s.all)-1].rules }

// at returns the rules at a height. For height 0 it returns the genesis rules.
func (s ruleSets) at(height uint64) *Rules {
	above := sort.Search(len(s.all), func(i int) bool { return s.all[i].from > height })
	return s.all[max(above, 1)-1].rules
}

// with returns the sets with another one at the end. The first successor of a value shares its array, and others get a copy.
func (s ruleSets) with(set ruleSet) ruleSets {
	if set.rules.Number != s.last().Number {
		s.amended = append(slices.Clip(s.amended), set)
	}
	n := int64(len(s.all))
	if len(s.all) == cap(s.all) || !s.used.CompareAndSwap(n, n+1) {
		s.all, s.used = slices.Clip(s.all), new(atomic.Int64)
		s.used.Store(n + 1)
	}
	s.all = append(s.all, set)
	return s
}

// LongestLifetime returns the greatest max_lifetime that the rules have ever had.
func (s *State) LongestLifetime() (blocks uint64) {
	for _, set := range s.sets.amended {
		blocks = max(blocks, set.rules.Limits.MaxLifetime)
	}
	return blocks
}

// UnexpiredFrom returns the lowest height whose transactions can still be valid in the next block. Transactions of lower blocks have
// expired, so no later block can contain them again.
func (s *State) UnexpiredFrom() uint64 {
	next := s.Tip.Height + 1
	lowest, end := next, next
	for _, set := range slices.Backward(s.sets.amended) {
		if from := max(set.from, next-min(next, set.rules.Limits.MaxLifetime)); from < end {
			lowest = from
		}
		end = min(end, set.from)
	}
	return lowest
}

// LatestExpiry returns the greatest expiry height that a transaction in a block up to a height can have.
func (s *State) LatestExpiry(height uint64) (expiry uint64) {
	for _, set := range slices.Backward(s.sets.amended) {
		if set.from <= height {
			expiry, height = max(expiry, height+set.rules.Limits.MaxLifetime), set.from-1
		}
	}
	return expiry
}

// Extends reports whether the closing blocks of an earlier state are the first closing blocks of this one, judged by their heights.
func (s *State) Extends(earlier *State) bool {
	own, first := s.sets.all, earlier.sets.all
	return len(own) >= len(first) && slices.EqualFunc(own[:len(first)], first, func(a, b ruleSet) bool { return a.from == b.from })
}
