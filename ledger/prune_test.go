package ledger

import (
	"bytes"
	"errors"
	"log/slog"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/dgraph-io/badger/v4"

	"grapevine/block"
	"grapevine/chain"
	"grapevine/genesis"
	"grapevine/internal/files/dirglob"
	"grapevine/internal/test/testkit"
)

// newLargeBlocks makes a chain whose blocks have 300 KiB each, so that a file has four of them. Two blocks change the rules.
func newLargeBlocks(t testing.TB, blocks int) *blockMaker {
	t.Helper()
	c := newAmendableChain(t, genesis.Limits{MaxBlockTxs: 20, MaxLifetime: 10})
	for height := 1; height <= blocks; height++ {
		if height == 7 || height == 24 {
			c.change(chain.Step{Action: chain.SetMaxBlockTxs, Value: uint64(height)})
		} else {
			c.next(5, 60<<10)
		}
	}
	return c
}

// prune prunes at the time of the chain's last block.
func (c *blockMaker) prune(l *Ledger, k Keep, before uint64) {
	c.tb.Helper()
	l.SetKeep(k)
	if err := l.Prune(time.Unix(0, c.tip.TimeNano), before); err != nil {
		c.tb.Fatal(err)
	}
}

const noLimit = 1 << 60 // for Prune: the application has had all blocks

// What Keep names is there afterwards, and at most a file more. The rest takes no disk space.
func TestLargePrune(t *testing.T) {
	smallSpans(t)
	onDiskAndInMemory(t, func(t *testing.T, dir string) {
		c := newLargeBlocks(t, 60)
		blockBytes := int64(len(c.blocks[0].Bytes()))
		slack := uint64(5) // blocks in a file
		if dir == "" {
			slack = 0
		}
		for _, test := range []struct {
			keep      Keep
			before    uint64
			low, high uint64 // bounds for the base
		}{
			{Keep{Blocks: 20}, noLimit, 41 - slack, 41},
			{Keep{Age: 20 * time.Second}, noLimit, 40 - slack, 40},
			{Keep{Bytes: 14 << 20}, noLimit, 10, 45},
			{Keep{Blocks: 20}, 30, 30 - slack, 30},
			{Keep{Blocks: 100}, noLimit, 1, 1},
		} {
			cfg := Config{Dir: dir, Genesis: c.genesis, Memory: NewMemory()}
			if dir != "" {
				cfg.Dir = t.TempDir()
			}
			l, err := Open(cfg)
			if err != nil {
				t.Fatal(err)
			}
			l.SetKeep(Keep{Blocks: 1000})
			c.append(l, c.blocks...)
			before := l.DiskBytes()
			c.prune(l, test.keep, test.before)
			base, after := l.Base(), l.DiskBytes()
			if base < test.low || base > test.high {
				t.Errorf("%v, before %d: the base is %d, want %d to %d", test.keep, test.before, base, test.low, test.high)
			}
			if freed := int64(base-1) * blockBytes; base > 1 && before-after < freed*9/10 {
				t.Errorf("%v: the ledger took %d KiB, and takes %d, want %d less", test.keep, before>>10, after>>10, freed>>10)
			}
			if test.keep.Bytes > 0 && after > test.keep.Bytes {
				t.Errorf("%v: the ledger takes %d KiB, want at most %d", test.keep, after>>10, test.keep.Bytes>>10)
			}
			c.checkFrom(l, base)
			if err := l.Close(); err != nil {
				t.Fatal(err)
			}
			if dir != "" {
				if r, err := Verify(cfg.Dir, c.genesis, nil); err != nil || r.Tip != c.tip || r.Blocks != 61-base {
					t.Errorf("%v: verified %d blocks to %v: %v", test.keep, r.Blocks, r.Tip, err)
				}
			}
			if l, err = Open(cfg); err != nil {
				t.Fatal(err)
			}
			c.checkFrom(l, base)
			l.Close()
		}
	})
}

// A ledger that was created without a limit is pruned in place. Its index goes once there are two later spans.
func TestLargePruneOneLargeSpan(t *testing.T) {
	smallSpans(t)
	c := newLargeBlocks(t, 60)
	l := c.open(t.TempDir())
	c.append(l, c.blocks[:30]...)
	l = reopen(c, l, l.db.name)
	c.prune(l, Keep{Blocks: 5}, noLimit)
	if got := firstsOf(l); got != "[1]" || l.Base() < 20 {
		t.Errorf("the spans begin at %s, the base is %d", got, l.Base())
	}
	l = reopen(c, l, l.db.name)
	for _, b := range c.blocks[30:] {
		c.append(l, b)
		c.prune(l, Keep{Blocks: 5}, noLimit)
	}
	if got := firstsOf(l); got != "[42 52]" {
		t.Errorf("the spans begin at %s", got)
	}
	c.checkFrom(l, l.Base())
	if tables, _ := dirglob.Match(l.db.name, "*.vlog"); len(tables) > 2 {
		t.Errorf("the first span has left %v", tables)
	}
	if err := l.Close(); err != nil {
		t.Fatal(err)
	}
	if _, err := Verify(l.db.name, c.genesis, nil); err != nil {
		t.Error(err)
	}
	for first := range map[string]bool{spanName(42): true, spanName(52): true} { // what is left in the ledger's own directory
		if err := os.RemoveAll(filepath.Join(l.db.name, first)); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := Open(Config{Dir: l.db.name, Genesis: c.genesis}); !errors.Is(err, ErrCorrupt) || !strings.Contains(err.Error(), "were pruned") {
		t.Errorf("without its spans, the ledger opens: %v", err)
	}
	l, err := open(Config{Dir: l.db.name, Genesis: c.genesis}, openDirectory)
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	if meta, err := l.db.get([]byte(keyMeta)); err != nil || string(meta) != string(metaValue(c.genesis.ID(), spansVersion)) {
		t.Errorf("earlier software finds the metadata %x: %v", meta, err)
	}
}

// The bodies of very small blocks are in the index, and so are deleted with their span.
func TestPruneSmallBlocks(t *testing.T) {
	smallSpans(t)
	c := newChain(t, spanLimits)
	for range 60 {
		c.next(1, 10)
	}
	l := c.open(t.TempDir())
	l.SetKeep(Keep{Blocks: 1000})
	c.append(l, c.blocks...)
	for _, test := range []struct {
		keep, base uint64
		firsts     string
	}{{60, 1, "[1 11 21 31 41 51]"}, {35, 21, "[21 31 41 51]"}, {5, 51, "[41 51]"}} {
		c.prune(l, Keep{Blocks: test.keep}, noLimit)
		if got := firstsOf(l); got != test.firsts {
			t.Errorf("with %d blocks kept, the spans begin at %s, want %s", test.keep, got, test.firsts)
		}
		c.checkFrom(l, test.base)
	}
	if err := l.Close(); err != nil {
		t.Fatal(err)
	}
	if r, err := Verify(l.db.name, c.genesis, nil); err != nil || r.Blocks != 10 {
		t.Errorf("verified %d blocks: %v", r.Blocks, err)
	}
}

// Reads that are under way while blocks and spans are deleted return the correct data, or ErrNotFound. None of them reports damage.
func TestReadsWhilePruning(t *testing.T) {
	testkit.Slow(t)
	smallSpans(t)
	c := newLargeBlocks(t, 90)
	var log bytes.Buffer
	l, err := Open(Config{Dir: t.TempDir(), Genesis: c.genesis, Logger: slog.New(slog.NewTextHandler(&log, nil))})
	if err != nil {
		t.Fatal(err)
	}
	var wg sync.WaitGroup
	var found, pruned atomic.Int64
	for reader := range 2 {
		wg.Go(func() {
			rng := rand.New(rand.NewPCG(uint64(reader), 0))
			for {
				want := c.blocks[rng.IntN(90)]
				got, err := l.Block(want.Height)
				if err == nil && !bytes.Equal(got.Bytes(), want.Bytes()) {
					t.Errorf("height %d is another block", want.Height)
				}
				if err == nil {
					_, _, err = l.Tx(want.Txs[0].ID())
				}
				if err == nil {
					_, err = l.Snapshot(want.Height)
				}
				switch {
				case errors.Is(err, ErrClosed):
					return
				case err == nil:
					found.Add(1)
				case isNotFound(err):
					pruned.Add(1)
				default:
					t.Errorf("height %d: %v", want.Height, err)
					return
				}
			}
		})
	}
	for _, b := range c.blocks {
		c.append(l, b)
		c.prune(l, Keep{Blocks: 40}, noLimit) // more than the cache has
	}
	if err := l.Close(); err != nil {
		t.Error(err)
	}
	wg.Wait()
	if strings.Contains(log.String(), "level=ERROR") {
		t.Errorf("the log says %s", log.String())
	}
	t.Logf("%d reads found a block, %d did not", found.Load(), pruned.Load())
}

// A block is deleted after the read of its header and before the read of its body. The reader is told that the block is not there, and
// not that the ledger is damaged.
func TestPruneBetweenHeaderAndBody(t *testing.T) {
	smallSpans(t)
	c := newChain(t, genesis.Limits{})
	for range 20 {
		c.next(5, 60<<10)
	}
	l := c.open(t.TempDir())
	c.append(l, c.blocks...)
	err := l.db.view(func(r reader) error {
		h, err := l.db.readHeader(r, 2)
		if err != nil {
			return err
		}
		c.prune(l, Keep{Blocks: 5}, noLimit)
		_, err = l.db.readBlock(r, h)
		return err
	})
	if l.Base() < 10 || !isNotFound(err) || errors.Is(err, ErrCorrupt) {
		t.Errorf("the base is %d, and the read returns %v, want ErrNotFound", l.Base(), err)
	}
}

// Verify also finds faults in what remains of pruned blocks.
func TestLargeVerifyPrunedBlocks(t *testing.T) {
	smallSpans(t)
	c := newChain(t, genesis.Limits{})
	for range 20 {
		c.next(5, 60<<10)
	}
	for _, test := range []struct {
		damage func(txn *badger.Txn) error
		words  string
	}{
		{func(txn *badger.Txn) error { return txn.Delete(idKey(prefixTx, c.blocks[1].Txs[0].ID())) }, "100 entries for heights 1 to 20, found 99"},
		{func(txn *badger.Txn) error { return txn.Delete(headerKey(3)) }, "height 3: header: expected a value"},
		{func(txn *badger.Txn) error {
			other := c.seal(c.blocks[1].Tip(), c.txs(5, 10))
			return txn.Set(headerKey(3), other.SignedHeader.Bytes())
		}, "height 4: header's parent"},
	} {
		l := c.open(t.TempDir())
		c.append(l, c.blocks...)
		c.prune(l, Keep{Blocks: 5}, noLimit)
		err := badgerOf(l).db.Update(test.damage)
		if err := errors.Join(err, l.Close()); err != nil {
			t.Fatal(err)
		}
		if _, err := Verify(l.db.name, c.genesis, nil); !errors.Is(err, ErrCorrupt) || !strings.Contains(err.Error(), test.words) {
			t.Errorf("error is %v, want %q in it", err, test.words)
		}
	}
}

// A transaction may have been committed when the rules allowed a longer lifetime. Its ID stays as long as the transaction is valid, though
// there are two later spans.
func TestPruneAfterAShorterLifetime(t *testing.T) {
	smallSpans(t)
	c := newAmendableChain(t, genesis.Limits{MaxBlockTxs: 20, MaxLifetime: 40})
	l := c.open("")
	var long *block.Tx
	for height := uint64(1); height <= 85; height++ {
		switch height {
		case 30:
			long = c.sender.SignTx(c.genesis.ID(), block.TxFields{Nonce: 1 << 40, Expiry: 70})
			c.append(l, c.add(c.seal(c.tip, []*block.Tx{long})))
		case 42:
			c.append(l, c.change(chain.Step{Action: chain.SetMaxLifetime, Value: 10}))
		default:
			c.append(l, c.next(1, 10))
		}
		c.prune(l, Keep{Blocks: 5}, noLimit)
		if height >= 30 && height < 70 {
			if err := l.Check(c.seal(c.tip, []*block.Tx{long})); !errors.Is(err, ErrInvalid) || !strings.Contains(err.Error(), "committed at height 30") {
				t.Fatalf("height %d has the transaction of height 30 again: %v", height+1, err)
			}
			if has, err := l.HasTx(long.ID()); !has || err != nil {
				t.Fatalf("at height %d, HasTx returns %v: %v", height, has, err)
			}
		}
	}
	if got := firstsOf(l); strings.HasPrefix(got, "[1 ") {
		t.Errorf("the spans begin at %s: the first one is not needed any more", got)
	}
}
