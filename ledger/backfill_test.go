package ledger

import (
	"errors"
	"strings"
	"testing"
	"time"

	"grapevine/block"
	"grapevine/chain"
	"grapevine/genesis"
	"grapevine/internal/test/testkit"
)

// joined returns a ledger that begins at a snapshot, and has all blocks of the chain above it.
func (c *blockMaker) joined(cfg Config, full *Ledger, height uint64) *Ledger {
	c.tb.Helper()
	l, err := Open(cfg)
	if err != nil {
		c.tb.Fatal(err)
	}
	s, after := c.checkSnapshot(full, height)
	if err := l.Install(s, after); err != nil {
		c.tb.Fatal(err)
	}
	c.append(l, c.blocks[height:]...)
	return l
}

// startBackfill begins a span at a height, with the snapshot that a peer would send.
func (c *blockMaker) startBackfill(l, full *Ledger, first uint64) *Backfill {
	c.tb.Helper()
	var s *chain.Snapshot
	var after *chain.State
	if first > 1 {
		rules, err := l.RulesBelow(first - 1)
		if err != nil {
			c.tb.Fatal(err)
		}
		if s, err = full.Snapshot(first - 1); err != nil {
			c.tb.Fatal(err)
		}
		isLast := func(c chain.Sealed) bool { return c.Height == first-1 }
		missing := s.Closing[:0:0] // only the closing block at this height itself, if there is one
		for _, closing := range s.Closing {
			if isLast(closing) {
				missing = append(missing, closing)
			}
		}
		s.Closing = missing
		if after, err = rules.Join(s); err != nil {
			c.tb.Fatal(err)
		}
	}
	b, err := l.StartBackfill(s, after)
	if err != nil {
		c.tb.Fatal(err)
	}
	if b.First() != first || b.Last() != l.Base()-1 || b.Tip() != first-1 {
		c.tb.Fatalf("a span from %d on has the heights %d to %d, and ends at %d", first, b.First(), b.Last(), b.Tip())
	}
	return b
}

// checked returns the blocks between two heights as a peer has checked them.
func (c *blockMaker) checked(l *Ledger, from, to uint64) (all []*chain.Checked) {
	c.tb.Helper()
	for _, b := range c.blocks[from-1 : to] {
		rules, _ := l.State().RulesAt(b.Height)
		checked, err := rules.CheckTrusted(b)
		if err != nil {
			c.tb.Fatal(err)
		}
		all = append(all, checked)
	}
	return all
}

// A ledger that has begun at a snapshot gets its older blocks, in spans of any length, also if it is closed and opened in between.
func TestBackfill(t *testing.T) {
	testkit.Slow(t)
	smallSpans(t)
	onDiskAndInMemory(t, func(t *testing.T, dir string) {
		for _, c := range []*blockMaker{newSpanChain(t, 45), newUpgradedChain(t, 45)} {
			full := c.open("")
			c.append(full, c.blocks...)
			cfg := Config{Genesis: c.genesis, Memory: NewMemory()}
			if dir != "" {
				cfg.Dir = t.TempDir()
			}
			l := c.joined(cfg, full, 30)
			for _, first := range []uint64{25, 11, 1} {
				b := c.startBackfill(l, full, first)
				for b.Tip() < b.Last() {
					next := b.Tip() + 1
					if err := b.Commit(c.checked(l, next, min(next+6, b.Last()))); err != nil {
						t.Fatal(err)
					}
					if err := errors.Join(b.Close(), l.Close()); err != nil {
						t.Fatal(err)
					}
					var err error
					if l, err = Open(cfg); err != nil {
						t.Fatal(err)
					}
					if b, err = l.ResumeBackfill(); err != nil || b == nil {
						t.Fatalf("height %d is not there any more: %v, %v", next, b, err)
					}
				}
				if err := b.Finish(); err != nil {
					t.Fatal(err)
				}
				c.checkFrom(l, first)
			}
			c.append(l, c.next(3, 100))
			if err := l.Close(); err != nil {
				t.Fatal(err)
			}
			if cfg.Dir != "" {
				c.verify(cfg.Dir, 46)
			}
			l, err := Open(cfg)
			if err != nil {
				t.Fatal(err)
			}
			c.checkFrom(l, 1)
			c.prune(l, Keep{Blocks: 20}, noLimit)
			if base := l.Base(); base <= 1 || base > 27 {
				t.Errorf("after pruning, the ledger begins at height %d", base)
			}
			l.Close()
		}
	})
}

// Blocks of another chain are deleted, though they are valid.
func TestBackfillOfAnotherChain(t *testing.T) {
	smallSpans(t)
	onDiskAndInMemory(t, func(t *testing.T, dir string) {
		c := newChain(t, genesis.Limits{})
		for range 20 {
			c.next(2, 100)
		}
		full := c.open("")
		c.append(full, c.blocks...)
		l := c.joined(Config{Dir: dir, Genesis: c.genesis}, full, 15)
		defer l.Close()
		other := *c
		other.blocks, other.tip, other.state = nil, block.Tip{ID: c.genesis.ID()}, chain.AtGenesis(c.genesis)
		for range 15 {
			other.next(1, 50)
		}
		b := other.startBackfill(l, full, 1)
		if err := b.Commit(other.checked(l, 1, 15)); err != nil {
			t.Fatal(err)
		}
		if err := b.Finish(); !errors.Is(err, ErrOtherChain) || !strings.Contains(err.Error(), c.blocks[14].ID().String()) {
			t.Errorf("the error is %v", err)
		}
		if b, err := l.ResumeBackfill(); b != nil || err != nil {
			t.Errorf("the span is still there: %v, %v", b, err)
		}
		c.checkFrom(l, 16)
	})
}

// A ledger fills no more than Keep allows, in spans that are not small.
func TestBackfillFrom(t *testing.T) {
	smallSpans(t)
	c := newChain(t, genesis.Limits{})
	for range 200 {
		c.next(2, 2000)
	}
	full := c.open("")
	c.append(full, c.blocks...)
	l := c.joined(Config{Genesis: c.genesis}, full, 150)
	defer l.Close()
	size := l.DiskBytes()
	minSpanBytes = 1 << 30 // smallSpans restores it
	now := time.Unix(0, c.tip.TimeNano)
	for _, test := range []struct {
		keep      Keep
		available uint64
		low, high uint64
	}{
		{Keep{}, 1, 1, 1},
		{Keep{}, 141, 141, 141},
		{Keep{}, 149, 0, 0}, // too few for a span
		{Keep{}, 151, 0, 0},
		{Keep{Blocks: 70}, 1, 131, 131},
		{Keep{Blocks: 50}, 1, 0, 0},
		{Keep{Bytes: 2 * size}, 1, 105, 115},
		{Keep{Bytes: size}, 1, 0, 0},
		{Keep{Age: 80 * time.Second}, 1, 118, 124},
		{Keep{Age: 40 * time.Second}, 1, 0, 0},
	} {
		l.SetKeep(test.keep)
		first, err := l.BackfillFrom(test.available, now)
		if err != nil || first < test.low || first > test.high {
			t.Errorf("keep %v, peers have the blocks from %d on: the next span begins at %d, want %d to %d: %v", test.keep, test.available, first, test.low, test.high, err)
		}
	}
	minSpanBytes = size / 10 // 5 blocks
	l.SetKeep(Keep{})
	if first, err := l.BackfillFrom(1, now); err != nil || first < 137 || first > 139 { // a sixteenth of 200 blocks
		t.Errorf("the next span begins at %d: %v", first, err)
	}
}

// Earlier software has stored spans without the closing blocks below them. Such a span accepts no block, and is deleted.
func TestSpanWithoutClosingBlocksIsDeleted(t *testing.T) {
	c := newSpanChain(t, 45)
	full := c.open("")
	c.append(full, c.blocks...)
	l := c.joined(Config{Genesis: c.genesis}, full, 30)
	defer l.Close()
	s, after := c.checkSnapshot(full, 10)
	s.Closing = nil
	if err := l.db.storage.startBackfill(11, after.Rules().Limits, spanWrites(s, after)); err != nil {
		t.Fatal(err)
	}
	if b, err := l.ResumeBackfill(); b != nil || err != nil {
		t.Errorf("the span is resumed: %v", err)
	}
	if part, _, err := l.db.storage.backfilled(); part != nil || err != nil {
		t.Errorf("the span is still stored: %v", err)
	}
}

// A ledger opens although the snapshot at which it began has another signature than the block that was fetched later.
func TestSpansWithDifferentSignaturesOfOneHeader(t *testing.T) {
	c := newSpanChain(t, 35)
	full := c.open("")
	c.append(full, c.blocks...)
	cfg := Config{Genesis: c.genesis, Memory: NewMemory()}
	l, err := Open(cfg)
	if err != nil {
		t.Fatal(err)
	}
	s, after := c.checkSnapshot(full, 24)
	s.Last.Signature = block.Signature{}
	if err := l.Install(s, after); err != nil {
		t.Fatal(err)
	}
	b := c.startBackfill(l, full, 1)
	if err := errors.Join(b.Commit(c.checked(l, 1, 24)), b.Finish(), l.Close()); err != nil {
		t.Fatal(err)
	}
	if l, err = Open(cfg); err != nil {
		t.Fatal(err)
	}
	l.Close()
}
