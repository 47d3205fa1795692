package ledger

import (
	"errors"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"grapevine/block"
	"grapevine/genesis"
	"grapevine/internal/files/dirglob"
)

// verifyTablesLater makes every ledger leave its tables to the background, where the check waits for runTableCheck. Only tests that do not
// run in parallel may call it.
func verifyTablesLater(t *testing.T) {
	size, delay := maxVerifiedAtOpen, tableCheckDelay
	maxVerifiedAtOpen, tableCheckDelay = 0, 24*time.Hour
	t.Cleanup(func() { maxVerifiedAtOpen, tableCheckDelay = size, delay })
}

func runTableCheck(l *Ledger) {
	c := badgerOf(l).unverified
	c.timer.Reset(0)
	c.running.Wait()
}

// largeIndex returns a closed ledger with many transactions and a small last block, and the path of its only table.
func largeIndex(t *testing.T, txs int) (c *blockMaker, dir, table string) {
	c, dir = newChain(t, genesis.Limits{}), t.TempDir()
	l := c.open(dir)
	for _, n := range []int{txs / 2, txs / 2, 1} {
		b := c.seal(c.tip, c.unsignedTxs(n, block.TxOverhead+1))
		c.tip, c.blocks = b.Tip(), append(c.blocks, b)
		c.append(l, b)
	}
	if err := l.Close(); err != nil {
		t.Fatal(err)
	}
	return c, dir, onlyFile(t, dir, "*.sst")
}

// Open reads a small part of a large index. The rest is verified later, and only then does Badger compact.
func TestLargeOpenReadsLittleOfTheIndex(t *testing.T) {
	verifyTablesLater(t)
	c, dir, _ := largeIndex(t, 20_000)
	l := c.open(dir)
	tables := badgerOf(l).unverified.tables
	if size, read := tables.Bytes(); read > size/10 {
		t.Errorf("Open has read %d of the %d bytes in tables, want at most a tenth", read, size)
	}
	c.append(l, c.next(1, 10))
	if n := badgerOf(l).db.Opts().NumCompactors; n != 0 {
		t.Errorf("%d compactors run on tables that are not verified", n)
	}
	runTableCheck(l)
	if size, read := tables.Bytes(); read < size*99/100 || l.Damaged() != nil {
		t.Errorf("the check has read %d of %d bytes: %v", read, size, l.Damaged())
	}
	c.append(l, c.next(1, 10))
	if badgerOf(l).db.Opts().NumCompactors == 0 {
		t.Error("Badger does not compact after the check")
	}
	c.append(l, c.next(1, 10))
	if place, err := l.FindTx(c.blocks[1].Txs[7].ID()); err != nil || place != (Place{2, 7}) || l.Tip() != c.tip {
		t.Errorf("after the check a transaction is at %v: %v; the tip is %v", place, err, l.Tip())
	}
}

// Wherever a table is damaged, a look-up before the check has the right answer or names the table. It never misses a transaction.
func TestLargeReadsBeforeTheCheckFindDamage(t *testing.T) {
	verifyTablesLater(t)
	c, intact, table := largeIndex(t, 600)
	info, err := os.Stat(table)
	if err != nil {
		t.Fatal(err)
	}
	name, failedReads := filepath.Base(table), 0
	isNamed := func(err error) bool { return errors.Is(err, ErrCorrupt) && strings.Contains(err.Error(), name) }
	for at := int64(10); at < info.Size(); at += 4000 { // about one place in each block
		dir := t.TempDir()
		copyDir(t, intact, dir)
		flipBit(t, filepath.Join(dir, name), at)
		l, err := Open(Config{Dir: dir, Genesis: c.genesis})
		if err != nil {
			if !isNamed(err) {
				t.Errorf("damage at byte %d: Open: %v", at, err)
			}
			continue
		}
		for _, b := range c.blocks {
			for i, tx := range b.Txs {
				id := tx.ID()
				if place, err := l.FindTx(id); isNamed(err) {
					failedReads++
				} else if err != nil || place != (Place{b.Height, i}) {
					t.Fatalf("damage at byte %d: transaction %d at height %d is at %v: %v", at, i, b.Height, place, err)
				}
				if got, err := l.TxID(id[:8]); got != id && !isNamed(err) {
					t.Fatalf("damage at byte %d: the prefix of %s gives %s: %v", at, id, got, err)
				}
			}
		}
		if !isNamed(l.Damaged()) {
			t.Errorf("damage at byte %d: Damaged returns %v", at, l.Damaged())
		}
		l.Close()
	}
	if failedReads == 0 {
		t.Error("no look-up has met the damage")
	}
}

// The check finds damage that no read has met. Then commits fail, and the next Open refuses the ledger without a change, until the table is intact.
func TestDamageFoundAfterOpen(t *testing.T) {
	verifyTablesLater(t)
	c, dir, table := largeIndex(t, 600)
	const at = 25_000
	flipBit(t, table, at)
	isNamed := func(err error) bool {
		return errors.Is(err, ErrCorrupt) && strings.Contains(err.Error(), filepath.Base(table))
	}
	l := c.open(dir)
	runTableCheck(l)
	next := c.next(1, 10)
	if damage, err := l.Damaged(), l.Append(next); !isNamed(damage) || !isNamed(err) {
		t.Errorf("Damaged returns %v, and Append %v", damage, err)
	}
	l.Close()
	before := fileHashes(t, dir)
	if _, err := Open(Config{Dir: dir, Genesis: c.genesis}); !isNamed(err) || !maps.Equal(before, fileHashes(t, dir)) {
		t.Errorf("the next Open has changed files, or returns %v", err)
	}
	flipBit(t, table, at)
	c.append(c.open(dir), next)
	if marks, err := dirglob.Match(dir, "*"+markSuffix); len(marks) > 0 || err != nil {
		t.Errorf("marks of intact tables remain: %v, %v", marks, err)
	}
}

// onWrite is a log that calls a function for each line.
type onWrite func(line string)

func (f onWrite) Write(line []byte) (int, error) {
	f(string(line))
	return len(line), nil
}

// A temporary failure to open a file is not corruption: the check is retried.
func TestCheckOutlastsTooManyOpenFiles(t *testing.T) {
	verifyTablesLater(t)
	c, dir, table := largeIndex(t, 600)
	var limit syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &limit); err != nil {
		t.Fatal(err)
	}
	restore := func() { syscall.Setrlimit(syscall.RLIMIT_NOFILE, &limit) }
	defer restore()
	var isLogged atomic.Bool
	l, err := Open(Config{Dir: dir, Genesis: c.genesis, Logger: slog.New(slog.NewTextHandler(onWrite(func(line string) {
		if strings.Contains(line, "ulimit") {
			isLogged.Store(true)
			restore()
		}
	}), nil))})
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	if err := syscall.Setrlimit(syscall.RLIMIT_NOFILE, &syscall.Rlimit{Max: limit.Max}); err != nil {
		t.Fatal(err)
	}
	runTableCheck(l)
	if !isLogged.Load() || l.Damaged() != nil || isMarked(table) || !badgerOf(l).unverified.hasPassed() {
		t.Fatalf("the error is logged: %t; the table is marked: %t; Damaged returns %v", isLogged.Load(), isMarked(table), l.Damaged())
	}
	c.append(l, c.next(1, 10))
}

// The first commit after the check reopens the database, whose oldest bodies may have been pruned since the start.
func TestReopenAfterPruning(t *testing.T) {
	smallSpans(t)
	verifyTablesLater(t)
	c, dir := newChain(t, genesis.Limits{}), t.TempDir()
	l := c.open(dir)
	for range 8 {
		c.append(l, c.next(10, 50<<10))
	}
	l.Close()
	l = c.open(dir)
	if c.prune(l, Keep{Blocks: 2}, noLimit); l.Base() == 1 {
		t.Fatal("nothing was pruned")
	}
	runTableCheck(l)
	c.append(l, c.next(1, 10))
	c.append(l, c.next(1, 10))
	l.cache.clear()
	if blocks, err := l.Range(l.Base(), 10, 1<<30); err != nil || blocks[len(blocks)-1].Tip() != c.tip || badgerOf(l).unverified != nil {
		t.Errorf("the ledger was not reopened, or has %d blocks: %v", len(blocks), err)
	}
}
