package membership

import (
	"flag"
	"fmt"
	"strings"
	"testing"
	"time"

	"grapevine/internal/test/testkit"
)

var (
	tagSeeds  = flag.Uint64("tags.seeds", 1, "large networks in which the spread of a tag is measured")
	tagActive = flag.Int("tags.neighbours", DefaultActive, "neighbours that their members select")
)

func TestLargeTagsReachAll(t *testing.T) {
	s := acquainted(t, 11, 60, few)
	if first := s.checkOneTag(); first > roundEvery {
		t.Errorf("the network's first tag takes %v: want less than a round, although most peers begin no exchanges yet", first)
	}
	s.checkConstantChanges()
}

// So many members change more tags than a member may send.
func TestSoakTagsReachHundreds(t *testing.T) {
	members := 400
	if testkit.IsCampaign() {
		members = 1000
	}

	for seed := range *tagSeeds {
		s := acquainted(t, 11+seed, members, func(c *Config) { c.Active, c.FullMeshMax = *tagActive, 2**tagActive })
		s.checkOneTag()
		s.checkConstantChanges()
	}
}

// tagCost returns the bytes a second about tags that a member sends, and so on average receives. It calls a function each second.
func (s *sim) tagCost(seconds int, each func()) int {
	before := s.tagBytes
	for range seconds {
		each()
		s.run(time.Second)
	}
	return (s.tagBytes - before) / seconds / len(s.nodes)
}

// checkOneTag checks that a changed tag reaches all members within 10 s: if no other member has tags, and if all have. It returns the
// first of these times.
func (s *sim) checkOneTag() time.Duration {
	change := func(value string) time.Duration {
		i := s.rng.IntN(len(s.nodes))
		s.setTags(i, "name", fmt.Sprint("peer-", i), "role", value)
		return s.spreads(i, 10*time.Second)
	}
	if s.run(2 * time.Second); s.tagBytes > 0 {
		s.t.Errorf("%d bytes about tags in a network without tags", s.tagBytes)
	}
	alone := change("first")
	named := s.allSpread(func(i int) { s.setTags(i, "name", fmt.Sprint("peer-", i)) })
	s.run(time.Second)
	idle := s.tagCost(1, func() {})
	s.t.Logf("one tag reaches all in %v, and in %v among named members; all names take %v, and then cost %d B/s", alone, change("second"), named, idle)
	if idle > 20 {
		s.t.Error("want at most 20 B/s")
	}
	return alone
}

// allSpread changes the tags of all nodes, and returns how long it takes until all know all.
func (s *sim) allSpread(change func(i int)) time.Duration {
	began := s.now
	for i := range s.nodes {
		change(i)
	}
	for i := range s.nodes {
		s.spreads(i, 30*time.Second)
	}
	return s.now.Sub(began)
}

// checkConstantChanges checks that the cost is bounded if each member changes a tag of 150 bytes every second.
func (s *sim) checkConstantChanges() {
	change := func(i int) {
		s.setTags(i, "name", fmt.Sprint("peer-", i), "state", fmt.Sprint(s.now.Unix(), strings.Repeat("x", 140)))
	}
	changeAll := func() {
		for i := range s.nodes {
			change(i)
		}
	}
	s.tagCost(6, changeAll)
	cost := s.tagCost(12, changeAll)
	s.t.Logf("constant changes cost %d B/s, and the last ones reach all in %v", cost, s.allSpread(change))
	if cost > 2*tagBytesPerSec {
		s.t.Errorf("want at most %d B/s", 2*tagBytesPerSec)
	}
}
