//go:build linux

package ledger

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"grapevine/block"
	"grapevine/genesis"
)

// One process at a time has a ledger open, also if the store in the ledger's own directory was deleted, and if the file system keeps no locks
// of files. The second process changes nothing.
func TestLargeSpansAreLocked(t *testing.T) {
	smallSpans(t)
	defer func() { flock = syscall.Flock }()
	c := newLargeBlocks(t, 60)
	dir := c.prunedLedger(t)
	for _, hasFileLocks := range []bool{true, false} {
		flock = func(fd, how int) error {
			var s syscall.Stat_t
			if err := syscall.Fstat(fd, &s); err != nil || s.Mode&syscall.S_IFMT != syscall.S_IFDIR && !hasFileLocks {
				return errors.Join(err, syscall.ENOLCK)
			}
			return syscall.Flock(fd, how)
		}
		l := c.open(dir)
		unfinished := filepath.Join(dir, spanName(99)+unfinishedSuffix) // as if the first process were creating a span
		if err := os.Mkdir(unfinished, 0o700); err != nil {
			t.Fatal(err)
		}
		if _, err := Open(Config{Dir: dir, Genesis: c.genesis}); !errors.Is(err, ErrHeld) {
			t.Errorf("file locks %v: opened a second time: %v", hasFileLocks, err)
		}
		if _, err := Verify(dir, c.genesis, nil); !errors.Is(err, ErrHeld) {
			t.Errorf("file locks %v: verified while open: %v", hasFileLocks, err)
		}
		if _, err := Hold(dir); !errors.Is(err, ErrHeld) {
			t.Errorf("file locks %v: locked while open: %v", hasFileLocks, err)
		}
		if err := os.Remove(unfinished); err != nil {
			t.Errorf("file locks %v: the second process has removed the first one's files: %v", hasFileLocks, err)
		}
		c.checkFrom(l, l.Base())
		if err := l.Close(); err != nil {
			t.Fatal(err)
		}
		release, err := Hold(dir)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := Open(Config{Dir: dir, Genesis: c.genesis}); !errors.Is(err, ErrHeld) {
			t.Errorf("file locks %v: opened while locked: %v", hasFileLocks, err)
		}
		_, err = Verify(dir, c.genesis, nil)
		if err := errors.Join(err, release()); err != nil {
			t.Error(err)
		}
	}
}

// Opening reads only the two newest spans. The others are opened for reading when somebody asks for a block in them.
func TestOldSpansAreOpenedLate(t *testing.T) {
	smallSpans(t)
	c := newLargeBlocks(t, 60)
	l := c.open(c.prunedLedger(t))
	stores := func() (open string) {
		for _, s := range l.db.spans.list() {
			db, isOpen := s.store.(*badgerStore)
			open += fmt.Sprintf(" %v", isOpen && db.db.Opts().ReadOnly || isOpen && s == l.db.spans.newest())
		}
		return open
	}
	if got := stores(); got != " false false true true" {
		t.Errorf("after opening, stores are open as expected:%s", got)
	}
	if _, err := l.HasTx(block.ID{1}); err != nil { // a peer asks this for each transaction
		t.Error(err)
	}
	if err := l.Check(c.next(3, 10)); err != nil {
		t.Error(err)
	}
	if got := stores(); got != " false false true true" {
		t.Errorf("after looking for duplicates, stores are open as expected:%s", got)
	}
	if _, err := l.Block(l.Base()); err != nil {
		t.Error(err)
	}
	if got := stores(); got != " true false true true" && got != " false true true true" {
		t.Errorf("after reading the first block, stores are open as expected:%s", got)
	}
}

// faultyStorage fails when a span is created. The span may be there nevertheless.
type faultyStorage struct {
	storage
	written bool
}

func (s faultyStorage) create(first uint64, l block.Limits, content []write) (store, error) {
	if s.written {
		created, err := s.storage.create(first, l, content)
		return nil, errors.Join(err, created.close(), errDisk)
	}
	return nil, errDisk
}

// If the disk fails while a span begins, the ledger accepts no more blocks. After the next start it has all acknowledged blocks, and
// continues.
func TestDiskFailsWhileASpanBegins(t *testing.T) {
	smallSpans(t)
	for _, written := range []bool{false, true} {
		c := newSpanChain(t, 25)
		l := c.open(t.TempDir())
		l.SetKeep(Keep{Blocks: 1000})
		c.append(l, c.blocks[:10]...)
		working := l.db.storage
		l.db.storage = faultyStorage{working, written}
		for range 2 {
			if err := l.Append(c.blocks[10]); !errors.Is(err, ErrFailed) || !strings.Contains(err.Error(), errDisk.Error()) {
				t.Errorf("written %v: error is %v, want ErrFailed and the reason", written, err)
			}
			l.db.storage = working
		}
		c.check(l, 10)
		l = reopen(c, l, l.db.name)
		l.SetKeep(Keep{Blocks: 1000})
		c.check(l, 10)
		c.append(l, c.blocks[10:]...)
		c.check(l, 25)
		if err := l.Close(); err != nil {
			t.Fatal(err)
		}
		c.verify(l.db.name, 25)
	}
}

// If the file system punches no holes, Prune deletes no more blocks than otherwise, however often it is called. The space is free after the next
// start.
func TestLargePruneWithoutHoles(t *testing.T) {
	smallSpans(t)
	defer func() { fallocate = syscall.Fallocate }()
	c := newChain(t, genesis.Limits{})
	for range 80 {
		c.next(5, 60<<10)
	}
	var bases [2]uint64
	for i, hasHoles := range []bool{true, false} {
		fallocate = func(fd int, mode uint32, from, bytes int64) error {
			if punches := mode&2 != 0; punches && !hasHoles {
				return syscall.EOPNOTSUPP
			}
			return syscall.Fallocate(fd, mode, from, bytes)
		}
		l := c.open(t.TempDir())
		c.append(l, c.blocks...)
		l = reopen(c, l, l.db.name)
		keep := Keep{Bytes: 16 << 20}
		for range 5 {
			c.prune(l, keep, noLimit)
		}
		bases[i] = l.Base()
		if freed := l.DiskBytes() <= keep.Bytes; freed != hasHoles {
			t.Errorf("with holes %v, the ledger takes %d KiB, want at most %d: %v", hasHoles, l.DiskBytes()>>10, keep.Bytes>>10, hasHoles)
		}
		l = reopen(c, l, l.db.name)
		if l.DiskBytes() > keep.Bytes {
			t.Errorf("with holes %v, after a restart the ledger takes %d KiB, want at most %d", hasHoles, l.DiskBytes()>>10, keep.Bytes>>10)
		}
		c.checkFrom(l, bases[i])
	}
	if bases[0] != bases[1] || bases[0] < 20 {
		t.Errorf("the base is %d with holes, and %d without", bases[0], bases[1])
	}
}
