package ledger

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"grapevine/block"
	"grapevine/chain"
	"grapevine/genesis"
)

// smallSpans makes spans and files so small that a test can have many. Only tests that do not run in parallel may call it.
func smallSpans(t *testing.T) {
	size, interval, file := minSpanBytes, sizeInterval, valueLogFileSize
	minSpanBytes, sizeInterval, valueLogFileSize = 1, 1, 1<<20
	t.Cleanup(func() { minSpanBytes, sizeInterval, valueLogFileSize = size, interval, file })
}

// spanLimits are limits with which a span can have 10 blocks.
var spanLimits = genesis.Limits{MaxBlockTxs: 20, MaxLifetime: 10}

// newSpanChain makes a chain whose rules change twice.
func newSpanChain(t testing.TB, blocks int) *blockMaker {
	t.Helper()
	c := newAmendableChain(t, spanLimits)
	for height := 1; height <= blocks; height++ {
		if height == 7 || height == 24 {
			c.change(chain.Step{Action: chain.SetMaxBlockTxs, Value: uint64(height)})
		} else {
			c.next(1+height%3, 500)
		}
	}
	return c
}

// newUpgradedChain makes a chain whose first blocks have no history. The block at height 7 upgrades the network.
func newUpgradedChain(t testing.TB, blocks int) *blockMaker {
	t.Helper()
	c := newChain(t, spanLimits)
	for range 6 {
		c.next(2, 500)
	}
	c.state = c.state.WithTip(c.tip)
	signed := chain.SignedChange{Change: chain.Change{Steps: []chain.Step{{Action: chain.SetHeaderVersion, Value: 3}}}}
	signed.Sign(c.orderer, c.genesis.ID())
	txs := []*block.Tx{signed.Tx(c.sender, c.genesis.ID())}
	b := block.New(c.orderer.SignHeader(c.state.Draft(c.tip.TimeNano+1, c.orderer.Public(), txs)), txs)
	checked, err := c.state.Rules().CheckTrusted(b)
	if err == nil {
		c.state, err = c.state.Apply(checked, notCommitted)
	}
	if err != nil {
		t.Fatal(err)
	}
	c.tip, c.blocks = b.Tip(), append(c.blocks, b)
	for len(c.blocks) < blocks {
		c.next(2, 500)
	}
	return c
}

func firstsOf(l *Ledger) string {
	var firsts []uint64
	for _, s := range l.db.spans.list() {
		firsts = append(firsts, s.first)
	}
	return fmt.Sprint(firsts)
}

// A ledger that does not keep everything has a span for every 10 blocks. All methods find what is in any of them, before and after a
// restart.
func TestSpans(t *testing.T) {
	smallSpans(t)
	onDiskAndInMemory(t, func(t *testing.T, dir string) {
		c := newSpanChain(t, 45)
		cfg := Config{Dir: dir, Genesis: c.genesis, Memory: NewMemory()}
		var l *Ledger
		for height := 0; height < 45; height++ {
			if height%7 == 0 {
				if l != nil {
					if err := l.Close(); err != nil {
						t.Fatal(err)
					}
				}
				var err error
				if l, err = Open(cfg); err != nil {
					t.Fatalf("height %d: %v", height, err)
				}
				l.SetKeep(Keep{Blocks: 1000})
				c.check(l, height)
			}
			c.append(l, c.blocks[height])
		}
		defer l.Close()
		if got := firstsOf(l); got != "[1 11 21 31 41]" {
			t.Errorf("the spans begin at %s", got)
		}
		l.cache = blockCache{}
		c.check(l, 45)
		for _, b := range c.blocks {
			c.checkSnapshot(l, b.Height)
		}
		if l.Base() != 1 {
			t.Errorf("the base is %d", l.Base())
		}
		want := c.blocks[3].Txs[0].ID()
		if id, err := l.TxID(want[:8]); err != nil || id != want {
			t.Errorf("TxID returns %s: %v", id, err)
		}
	})
}

// Without a limit, the files are those of earlier software: there is one store, in the same format.
func TestOneSpanUnlessPruned(t *testing.T) {
	smallSpans(t)
	c := newSpanChain(t, 45)
	l := c.open(t.TempDir())
	c.append(l, c.blocks...)
	if got := firstsOf(l); got != "[1]" {
		t.Errorf("the spans begin at %s", got)
	}
	if meta, err := l.db.get([]byte(keyMeta)); err != nil || string(meta) != string(metaValue(c.genesis.ID(), formatVersion)) {
		t.Errorf("the metadata is %x: %v", meta, err)
	}
}

// A peer that joins at a snapshot continues the chain without the blocks below, also after a restart.
func TestLargeInstall(t *testing.T) {
	smallSpans(t)
	onDiskAndInMemory(t, func(t *testing.T, dir string) {
		for _, c := range []*blockMaker{newSpanChain(t, 45), newUpgradedChain(t, 35)} {
			c.checkInstall(dir)
		}
	})
}

// checkInstall installs snapshots at several heights.
func (c *blockMaker) checkInstall(dir string) {
	t := c.tb
	t.Helper()
	full := c.open("")
	c.append(full, c.blocks...)
	for _, height := range []uint64{1, 7, 8, 24, 31} {
		s, after := c.checkSnapshot(full, height)
		cfg := Config{Genesis: c.genesis, Memory: NewMemory()}
		if dir != "" {
			cfg.Dir = t.TempDir()
		}
		l, err := Open(cfg)
		if err != nil {
			t.Fatal(err)
		}
		if err := l.Install(s, after); err != nil {
			t.Fatal(err)
		}
		for restarts := range 3 {
			if l.Base() != height+1 || l.Tip().Height != height+uint64(restarts) || l.Tip() != c.blocks[l.Tip().Height-1].Tip() {
				t.Errorf("height %d, after %d restarts: the base is %d, the tip %v", height, restarts, l.Base(), l.Tip())
			}
			c.append(l, c.blocks[l.Tip().Height])
			if err := l.Close(); err != nil {
				t.Fatal(err)
			}
			if l, err = Open(cfg); err != nil {
				t.Fatal(err)
			}
		}
		if err := l.Install(s, after); err == nil || !strings.Contains(err.Error(), "needs an empty ledger") {
			t.Errorf("installing a second time: %v", err)
		}
		c.append(l, c.blocks[l.Tip().Height:]...)
		c.checkFrom(l, height+1)
		l.Close()
		if dir != "" {
			if r, err := Verify(cfg.Dir, c.genesis, nil); err != nil || r.Tip != c.tip {
				t.Errorf("joined after height %d: verified up to %v: %v", height, r.Tip, err)
			}
		}
	}
}

// checkFrom checks a ledger that has all blocks from a height on, and of the blocks below it at least the closing blocks.
func (c *blockMaker) checkFrom(l *Ledger, base uint64) {
	c.tb.Helper()
	if l.Base() != base || l.Tip() != c.tip {
		c.tb.Errorf("the ledger has the blocks from %d to %v, want %d to %v", l.Base(), l.Tip(), base, c.tip)
	}
	l.cache = blockCache{}
	for _, b := range c.blocks {
		var err error
		if b.Height >= base {
			err = c.checkBlock(l, b, true)
			if b.Height == base || b.Height%9 == 0 {
				c.checkSnapshot(l, b.Height)
			}
		} else if b.Closing {
			var got chain.Sealed
			if got.Block, err = l.Block(b.Height); err == nil && string(got.Bytes()) != string(b.Bytes()) {
				err = errors.New("another closing block")
			}
		} else if _, err = l.Block(b.Height); isNotFound(err) {
			err = nil
		} else {
			err = fmt.Errorf("error is %v, want ErrNotFound", err)
		}
		if err != nil {
			c.tb.Errorf("base %d, height %d: %v", base, b.Height, err)
		}
	}
}

// After a crash, a span that was not complete is removed, and one that has replaced an empty ledger remains.
func TestCrashWhileASpanBegins(t *testing.T) {
	smallSpans(t)
	c := newSpanChain(t, 15)
	l := c.open(t.TempDir())
	l.SetKeep(Keep{Blocks: 1000})
	c.append(l, c.blocks[:10]...)
	s, after := c.checkSnapshot(l, 10)
	before := c.snapshot(l)
	c.append(l, c.blocks[10])
	begun := c.snapshot(l)
	unfinished := filepath.Join(before, spanName(11)+unfinishedSuffix)
	if err := os.Rename(filepath.Join(begun, spanName(11)), unfinished); err != nil {
		t.Fatal(err)
	}
	l = c.open(before)
	if _, err := os.Stat(unfinished); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("the unfinished span is still there: %v", err)
	}
	c.append(l, c.blocks[10:]...)
	c.check(l, 15)

	l = c.open(t.TempDir())
	if err := l.beginSpan(s, after); err != nil { // and a crash before Install goes on
		t.Fatal(err)
	}
	dir := c.snapshot(l)
	l = c.open(dir)
	if got := firstsOf(l); got != "[11]" || l.Base() != 11 || l.Tip() != c.blocks[9].Tip() {
		t.Errorf("the spans begin at %s, the tip is %v", got, l.Tip())
	}
	c.append(l, c.blocks[10:]...)
	c.checkFrom(l, 11)
}

// A ledger that need not keep its blocks continues far above them. A crash leaves the old blocks or the new beginning.
func TestInstallAboveTheTip(t *testing.T) {
	smallSpans(t)
	onDiskAndInMemory(t, func(t *testing.T, dir string) {
		c := newSpanChain(t, 60)
		full := c.open("")
		c.append(full, c.blocks...)
		s, after := c.checkSnapshot(full, 50)
		cfg := Config{Dir: dir, Genesis: c.genesis, Memory: NewMemory(), Keep: Keep{Blocks: 20}}
		l, err := Open(cfg)
		if err != nil {
			t.Fatal(err)
		}
		c.append(l, c.blocks[:35]...)
		if err := l.Install(s, after); err == nil || !strings.Contains(err.Error(), "and keeps them") {
			t.Errorf("15 blocks above the tip: %v", err)
		}
		for blocks, want := range map[int64]bool{10: true, 1000: false} { // the space of so many blocks
			perBlock := l.DiskBytes() / 35
			if l.SetKeep(Keep{Bytes: blocks * perBlock}); l.MaySkipTo(50, time.Now()) != want {
				t.Errorf("a ledger that keeps the space of %d blocks may skip 15: want %v", blocks, want)
			}
		}
		l.SetKeep(Keep{Blocks: 10})
		if dir != "" {
			if err := l.beginSpanAnew(s, after); err != nil { // and a crash before Install goes on
				t.Fatal(err)
			}
			crashed := c.open(c.snapshot(l))
			c.append(crashed, c.blocks[50:]...)
			c.checkFrom(crashed, 51)
			l.db.spans.replace(func(all []*span) []*span { return all[:len(all)-1] })
			if err := l.db.storage.remove(51); err != nil {
				t.Fatal(err)
			}
		}
		if err := l.Install(s, after); err != nil {
			t.Fatal(err)
		}
		c.append(l, c.blocks[50:]...)
		c.checkFrom(l, 51)
		b := c.startBackfill(l, full, 1)
		if err := errors.Join(b.Commit(c.checked(l, 1, 50)), b.Finish(), l.Close()); err != nil {
			t.Fatal(err)
		}
		if l, err = Open(cfg); err != nil {
			t.Fatal(err)
		}
		defer l.Close()
		c.checkFrom(l, 1)
	})
}
