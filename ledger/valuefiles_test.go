//go:build linux

package ledger

import (
	"encoding/binary"
	"errors"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/dgraph-io/badger/v4"

	"grapevine/genesis"
	"grapevine/internal/files/dirglob"
	"grapevine/ledger/internal/badgerfiles"
)

// heightsIn returns the heights of the bodies in a file of the value log, in the order of its entries.
func heightsIn(t *testing.T, path string) (heights []uint64) {
	t.Helper()
	log, err := badgerfiles.ScanLog(path)
	if err == nil {
		err = log.Each(func(e badgerfiles.Entry) {
			if e.Key[0] != prefixBody {
				t.Fatalf("%s has an entry %x", path, e.Key)
			}
			heights = append(heights, binary.BigEndian.Uint64(e.Key[1:]))
		})
	}
	if err != nil {
		t.Fatal(err)
	}
	return heights
}

// Prune relies on this habit of Badger: the bodies are in ascending order, and all parts of a body are in one file, however large it is.
func TestLargeBadgerWritesEachBlockToOneFile(t *testing.T) {
	smallSpans(t)
	rng := rand.New(rand.NewPCG(1, 2))
	c := newChain(t, genesis.Limits{MaxBodyBytes: 4 << 20})
	l := c.open(t.TempDir())
	for range 30 {
		c.append(l, c.next(1+rng.IntN(60), 60<<10))
		if rng.IntN(10) == 0 {
			l = reopen(c, l, l.db.name)
		}
	}
	if err := l.Close(); err != nil {
		t.Fatal(err)
	}
	paths, err := dirglob.Match(l.db.name, "*.vlog")
	if err != nil || len(paths) < 10 {
		t.Fatalf("there are %d files, want 10 or more: %v", len(paths), err)
	}
	var last uint64 // height in the files before
	for _, path := range paths {
		heights := heightsIn(t, path)
		if len(heights) == 0 {
			continue
		}
		if heights[0] != last+1 || !slices.IsSorted(heights) {
			t.Errorf("%s has the heights %v, and the file before it ends with %d", filepath.Base(path), heights, last)
		}
		last = heights[len(heights)-1]
	}
	if last != 30 {
		t.Errorf("the files end with height %d", last)
	}
}

// Prune relies on this habit of Badger: files of the value log may be missing or have only zeros. Badger opens the store, and compacts its
// tables. Only the missing values are read as empty ones.
func TestBadgerToleratesMissingValues(t *testing.T) {
	smallSpans(t)
	c := newChain(t, genesis.Limits{})
	for _, damage := range []func(path string) error{os.Remove, func(path string) error {
		f, err := os.OpenFile(path, os.O_RDWR, 0)
		if err != nil {
			return err
		}
		info, err := f.Stat()
		return errors.Join(err, punchHole(f, 0, info.Size()), f.Close())
	}} {
		for _, readOnly := range []bool{false, true} {
			l := c.open(t.TempDir())
			c.blocks, c.tip = nil, l.Tip()
			for range 12 {
				c.append(l, c.next(5, 60<<10))
			}
			if err := l.Close(); err != nil {
				t.Fatal(err)
			}
			for _, name := range []string{"000001.vlog", "000002.vlog"} {
				if err := damage(filepath.Join(l.db.name, name)); err != nil {
					t.Fatal(err)
				}
			}
			o := badgerOptions(l.db.name, c.genesis.BlockLimits(), nil)
			o.ReadOnly = readOnly
			db, err := badger.Open(o)
			if err != nil {
				t.Fatal(err)
			}
			if !readOnly {
				if err := db.Flatten(2); err != nil {
					t.Errorf("compacting: %v", err)
				}
			}
			for height := uint64(1); height <= 12; height++ {
				var size int
				err := db.View(func(txn *badger.Txn) error {
					item, err := txn.Get(bodyKey(height, 0))
					if err != nil {
						return err
					}
					return item.Value(func(v []byte) error { size = len(v); return nil })
				})
				want := partSize
				if height <= 8 {
					want = 0
				}
				if err != nil || size != want {
					t.Errorf("height %d has %d bytes, want %d: %v", height, size, want, err)
				}
			}
			if err := db.Close(); err != nil {
				t.Error(err)
			}
		}
	}
}

// A span that was pruned and backfilled has files of the same names with other blocks. Pruning it again deletes no block above the base.
func TestLargePruneOfABackfilledSpan(t *testing.T) {
	smallSpans(t)
	c := newLargeBlocks(t, 42)
	full, l := c.open(""), c.open(t.TempDir())
	c.append(full, c.blocks...)
	l.SetKeep(Keep{Blocks: 1000})
	c.append(l, c.blocks...)
	first, end := l.db.spans.list()[1].first, l.db.spans.list()[3].first
	c.prune(l, Keep{Blocks: 1}, end)
	b := c.startBackfill(l, full, first)
	for b.Tip() < b.Last() {
		if err := b.Commit(c.checked(l, b.Tip()+1, min(b.Tip()+7, b.Last()))); err != nil {
			t.Fatal(err)
		}
	}
	if err := b.Finish(); err != nil {
		t.Fatal(err)
	}
	c.prune(l, Keep{Blocks: 1}, first+11)
	l = reopen(c, l, l.db.name)
	c.checkFrom(l, l.Base())
}
