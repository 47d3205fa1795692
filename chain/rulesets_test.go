package chain

import (
	"testing"

	"grapevine/block"
)

// Two successors of one value do not see each other's rules, although values share their pages.
func TestBranchesHaveTheirOwnRules(t *testing.T) {
	sets := newRuleSets(&Rules{})
	for from := uint64(2); from < 3*pageSets; from++ {
		a, b := &Rules{}, &Rules{}
		first, second := sets.with(ruleSet{from, a}), sets.with(ruleSet{from, b})
		if first.at(from) != a || second.at(from) != b || first.at(from-1) != sets.last() {
			t.Fatalf("the rules at height %d are mixed up", from)
		}
		sets = first
	}
	if len(sets.amended) != 1 {
		t.Errorf("%d renewals count as changes", len(sets.amended)-1)
	}
}

// The lifetimes follow from the rules of each block: 40 blocks up to height 50, then 10, and 30 from height 71 on.
func TestLifetimes(t *testing.T) {
	rules := func(number uint32, lifetime uint64) *Rules {
		return &Rules{Number: number, Limits: block.Limits{MaxLifetime: lifetime}}
	}
	s := New(rules(0, 40))
	s.sets = s.sets.with(ruleSet{51, rules(1, 10)}).with(ruleSet{71, rules(2, 30)})
	expiry := func(height uint64) uint64 { return height + s.sets.at(height).Limits.MaxLifetime }
	latest := uint64(0)
	for tip := uint64(1); tip < 150; tip++ {
		s.Tip.Height, latest = tip, max(latest, expiry(tip))
		want := uint64(1)
		for expiry(want) <= tip {
			want++
		}
		if s.UnexpiredFrom() != want || s.LatestExpiry(tip) != latest || s.LongestLifetime() != 40 {
			t.Fatalf("at height %d: unexpired from %d, want %d; latest expiry %d, want %d", tip, s.UnexpiredFrom(), want, s.LatestExpiry(tip), latest)
		}
	}
}
