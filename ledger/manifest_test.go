package ledger

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/dgraph-io/badger/v4"

	"grapevine/genesis"
	"grapevine/ledger/internal/badgerfiles"
)

// fileSizes returns the files of a directory, by name, with their sizes.
func fileSizes(t *testing.T, dir string) map[string]int64 {
	t.Helper()
	all, err := os.ReadDir(dir)
	if err != nil {
		t.Fatal(err)
	}
	out := map[string]int64{}
	for _, e := range all {
		info, err := e.Info()
		if err != nil {
			t.Fatal(err)
		}
		out[e.Name()] = info.Size()
	}
	return out
}

// Open and Verify refuse a manifest that is missing, truncated or damaged, name it, and remove
// nothing. Badger alone would create a new database, or remove unlisted tables as remains of a
// crash.
func TestLargeDamagedManifestIsRefused(t *testing.T) {
	t.Parallel()
	for _, killed := range []bool{false, true} {
		c := newChain(t, genesis.Limits{MaxBlockTxs: 20})
		intact := t.TempDir()
		for range 3 {
			l := c.open(intact)
			for range 3 {
				c.append(l, c.next(10, 200))
			}
			if err := l.Close(); err != nil {
				t.Fatal(err)
			}
		}
		if killed { // a write-ahead log is left
			l := c.open(intact)
			c.append(l, c.next(10, 200))
			intact = c.snapshot(l)
			l.Close()
		}
		manifest, err := os.ReadFile(filepath.Join(intact, badger.ManifestFilename))
		if err != nil {
			t.Fatal(err)
		}
		height := uint64(len(c.blocks))
		refused := func(what string, damage func(path string) error) {
			t.Helper()
			dir := t.TempDir()
			copyDir(t, intact, dir)
			if err := damage(filepath.Join(dir, badger.ManifestFilename)); err != nil {
				t.Fatal(err)
			}
			before := fileSizes(t, dir)
			for name, do := range map[string]func() (uint64, error){
				"Verify": func() (uint64, error) { r, err := Verify(dir, c.genesis, nil); return r.Tip.Height, err },
				"Open": func() (uint64, error) {
					l, err := Open(Config{Dir: dir, Genesis: c.genesis})
					if err != nil {
						return 0, err
					}
					defer l.Close()
					return l.Tip().Height, nil
				},
			} {
				got, err := do()
				switch {
				case err == nil && got != height:
					t.Fatalf("killed %v, %s, %s: height %d of %d, and no error", killed, what, name, got, height)
				case err == nil: // nothing was lost: the logs have what the manifest has lost
					return
				case !errors.Is(err, ErrCorrupt) || !strings.Contains(err.Error(), badger.ManifestFilename):
					t.Errorf("killed %v, %s, %s: %v, want ErrCorrupt and the file's name", killed, what, name, err)
				}
			}
			for name, size := range fileSizes(t, dir) {
				if before[name] != size {
					t.Errorf("killed %v, %s: %s had %d bytes, and has %d", killed, what, name, before[name], size)
				}
			}
			if len(fileSizes(t, dir)) != len(before) {
				t.Errorf("killed %v, %s: files were removed", killed, what)
			}
		}
		refused("missing", os.Remove)
		for size := int64(0); size < int64(len(manifest)); size += 17 {
			refused("shortened", func(path string) error { return os.Truncate(path, size) })
		}
		for at := int64(0); at < int64(len(manifest)); at += 19 {
			refused("flipped", func(path string) error { flipBit(t, path, at); return nil })
		}
	}
}

// A damaged byte of the write-ahead log is found, unless it is in the last block: that cannot be
// told from a torn write, which was never acknowledged.
func TestLargeFlippedWriteAheadLog(t *testing.T) {
	t.Parallel()
	c := newChain(t, genesis.Limits{MaxBlockTxs: 20})
	l := c.open(t.TempDir())
	var lastBegins int64
	for i := range 6 {
		if i == 5 {
			s, err := badgerfiles.ScanLog(onlyFile(t, l.db.name, "*.mem"))
			if err != nil {
				t.Fatal(err)
			}
			lastBegins = s.ValidEnd
		}
		c.append(l, c.next(3, 50))
	}
	intact := c.snapshot(l)
	l.Close()
	end, err := badgerfiles.ScanLog(onlyFile(t, intact, "*.mem"))
	if err != nil {
		t.Fatal(err)
	}
	for at := int64(badgerfiles.LogHeaderSize); at < end.ValidEnd; at += 151 {
		dir := t.TempDir()
		copyDir(t, intact, dir)
		flipBit(t, onlyFile(t, dir, "*.mem"), at)
		r, err := Verify(dir, c.genesis, nil)
		switch last := at >= lastBegins; {
		case last && (err != nil || r.Tip.Height != 5):
			t.Errorf("at byte %d, in the last block: height %d, %v; want 5", at, r.Tip.Height, err)
		case !last && (!errors.Is(err, ErrCorrupt) || !strings.Contains(err.Error(), ".mem")):
			t.Errorf("at byte %d of %d: height %d, %v; want ErrCorrupt, and the file's name", at, lastBegins, r.Tip.Height, err)
		}
	}
}

// Badger's key registry must not be an empty file, though the ledger encrypts nothing: Open and Verify refuse it.
func TestEmptyKeyRegistry(t *testing.T) {
	c := newChain(t, genesis.Limits{MaxBlockTxs: 20})
	dir := t.TempDir()
	l := c.open(dir)
	c.append(l, c.next(2, 200))
	if err := l.Close(); err != nil {
		t.Fatal(err)
	}
	if err := os.Truncate(filepath.Join(dir, badger.KeyRegistryFileName), 0); err != nil {
		t.Fatal(err)
	}
	if _, err := Verify(dir, c.genesis, nil); !errors.Is(err, ErrCorrupt) {
		t.Errorf("Verify: %v", err)
	}
	if _, err := Open(Config{Dir: dir, Genesis: c.genesis}); !errors.Is(err, ErrCorrupt) {
		t.Errorf("Open: %v", err)
	}
}

// Badger deletes the table of a flush whose record it cannot sync. That record is dropped only if a log still has the table's keys.
func TestMissingTableIsRefusedUnlessALogHasItsKeys(t *testing.T) {
	c, dir := newChain(t, genesis.Limits{MaxBlockTxs: 20}), t.TempDir()
	l := c.open(dir)
	c.append(l, c.next(2, 10))
	l = reopen(c, l, dir)
	c.append(l, c.next(2, 10))
	beforeFlush := c.snapshot(l)

	l = reopen(c, l, dir)
	afterFlush := c.snapshot(l)
	c.append(l, c.next(2, 10))
	afterCommit := c.snapshot(l)

	const flushed = "000002.sst"
	for _, lost := range []string{afterFlush, afterCommit} {
		if err := os.Remove(filepath.Join(lost, flushed)); err != nil {
			t.Fatal(err)
		}
		if _, err := Open(Config{Dir: lost, Genesis: c.genesis}); !errors.Is(err, ErrCorrupt) || !strings.Contains(err.Error(), flushed) {
			t.Errorf("without the table and its log, the error is %v", err)
		}
	}

	if err := copyFile(filepath.Join(dir, badger.ManifestFilename), filepath.Join(beforeFlush, badger.ManifestFilename)); err != nil {
		t.Fatal(err)
	}
	recovered := reopen(c, c.open(beforeFlush), beforeFlush)
	if height := recovered.Tip().Height; height != 2 {
		t.Errorf("with the log, the height is %d", height)
	}
}
