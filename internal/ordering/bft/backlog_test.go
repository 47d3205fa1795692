package bft

import (
	"testing"
	"time"

	"grapevine/block"
)

// follower is an orderer whose ledger gets a block of the same leader every 100 ms.
type follower struct {
	*Core
	time time.Time
}

func newFollower() *follower {
	keys := []block.PublicKey{{1}, {2}, {3}, {4}}
	set := Set{Start: block.ID{9}, Orderers: keys}
	parent := Parent{Tip: block.Tip{ID: block.ID{9}}, Producer: keys[0]}
	start := time.Unix(1e9, 0)
	return &follower{New(start, Config{Self: keys[2], Timeout: time.Second}, set, parent, &State{}), start}
}

// appendBlock appends a block that leaves out a transaction of some age. It includes the watched ones.
func (f *follower) appendBlock(age time.Duration) {
	f.time = f.time.Add(100 * time.Millisecond)
	parent := f.parent
	parent.Height++
	f.Appended(f.time, f.set, parent)
	f.SetPending(Pending{block.ID{1, byte(parent.Height)}, f.time})
	f.SetOldest(f.time.Add(-age))
	f.Step(f.time)
}

func (f *follower) hasComplained() bool { return f.term.wishes[f.self] > 0 }

func TestOnlyALastingBacklogEndsATerm(t *testing.T) {
	const end = 300
	for name, c := range map[string]struct {
		hasBacklog func(second int) bool
		want       int // the second of the complaint
	}{
		"none":                 {func(int) bool { return false }, end},
		"bursts":               {func(s int) bool { return s%40 < 15 }, end},
		"inherited":            {func(s int) bool { return s < 50 }, end},
		"from the start":       {func(int) bool { return true }, 59},
		"late in the term":     {func(s int) bool { return s >= 100 }, 120},
		"cleared now and then": {func(s int) bool { return s >= 100 && s%10 < 9 }, 124},
	} {
		f, blocks := newFollower(), 0
		for ; blocks < 10*end; blocks++ {
			age := time.Second
			if c.hasBacklog(blocks / 10) {
				age += time.Millisecond
			}
			f.appendBlock(age)
			if f.hasComplained() {
				break
			}
		}
		if blocks/10 != c.want || f.pace.failed != 0 {
			t.Errorf("%s: it complains in second %d, want %d; failed leaders: %b", name, blocks/10, c.want, f.pace.failed)
		}
	}
}
