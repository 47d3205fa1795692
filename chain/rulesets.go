package chain

import (
	"slices"
	"sort"
)

// ruleSet holds rules and the first height to which they apply.
type ruleSet struct {
	from  uint64
	rules *Rules
}

// pageSets is the number of sets in a full page of ruleSets.
const pageSets = 256

// ruleSets are the rules of a chain at all heights. An orderer may renew its life once a minute, so a chain can have hundreds of
// thousands of sets. A ruleSets value is immutable, and shares its full pages with its successors, so that adding a set copies few others.
type ruleSets struct {
	pages   [][]ruleSet // ascending by height; each has pageSets sets
	newest  []ruleSet   // the sets after the pages; never empty
	amended []ruleSet   // the genesis rules and the administrators' changes: all sets but the renewals
}

func newRuleSets(r *Rules) ruleSets {
	first := []ruleSet{{1, r}}
	return ruleSets{newest: first, amended: first}
}

func (s ruleSets) len() int { return len(s.pages)*pageSets + len(s.newest) }

// get returns the set with an index. The genesis rules have index 0.
func (s ruleSets) get(i int) ruleSet {
	if page := i / pageSets; page < len(s.pages) {
		return s.pages[page][i%pageSets]
	}
	return s.newest[i%pageSets]
}

// last returns the rules after the last closing block.
func (s ruleSets) last() *Rules { return s.newest[len(s.newest)-1].rules }

// at returns the rules at a height. For height 0 it returns the genesis rules.
func (s ruleSets) at(height uint64) *Rules {
	above := sort.Search(s.len(), func(i int) bool { return s.get(i).from > height })
	return s.get(max(above, 1) - 1).rules
}

// with returns the sets with another one at the end.
func (s ruleSets) with(set ruleSet) ruleSets {
	if set.rules.Number != s.last().Number {
		s.amended = append(slices.Clip(s.amended), set)
	}
	if len(s.newest) == pageSets {
		s.pages, s.newest = append(slices.Clip(s.pages), s.newest), nil
	}
	s.newest = append(slices.Clip(s.newest), set)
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
	own, first := s.ChangedAt(), earlier.ChangedAt()
	return len(own) >= len(first) && slices.Equal(own[:len(first)], first)
}
