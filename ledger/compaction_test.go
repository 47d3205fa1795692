//go:build linux

package ledger

import (
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/dgraph-io/badger/v4"
	"github.com/dgraph-io/badger/v4/table"

	"grapevine/block"
	"grapevine/genesis"
	"grapevine/internal/files/dirglob"
	"grapevine/internal/test/testkit"
	"grapevine/ledger/internal/badgerfiles"
)

// compactedTables is the number of tables in level 0 at which Badger compacts them.
const compactedTables = 5

// withTables returns a closed ledger whose next Open begins a compaction within a second. Each table has a block of so many transactions.
func withTables(t *testing.T, txs int) (c *blockMaker, dir string) {
	dir = t.TempDir()
	return writeTables(t, dir, compactedTables, txs), dir
}

// writeTables writes a ledger with so many tables in level 0.
func writeTables(t *testing.T, dir string, tables, txs int) *blockMaker {
	c := newChain(t, genesis.Limits{})
	size, delay := maxVerifiedAtOpen, tableCheckDelay
	defer func() { maxVerifiedAtOpen, tableCheckDelay = size, delay }()
	verifyTablesLater(t) // Badger does not compact meanwhile

	for range tables {
		l := c.open(dir)
		b := c.seal(c.tip, c.unsignedTxs(txs, block.TxOverhead+8))
		c.tip, c.blocks = b.Tip(), append(c.blocks, b)
		c.append(l, b)
		if err := l.Close(); err != nil {
			t.Fatal(err)
		}
	}
	return c
}

// tableBuiltLine is part of the line that a compaction logs before it creates a table.
const tableBuiltLine = "LOG Compact. Added"

// openBeforeCompaction opens a ledger, whose compaction waits until that is done. It calls onLine for each line of the log.
func (c *blockMaker) openBeforeCompaction(dir string, onLine func(string)) *Ledger {
	isOpen := make(chan struct{})
	defer close(isOpen)

	log := onWrite(func(line string) {
		if strings.Contains(line, tableBuiltLine) {
			<-isOpen
		}
		onLine(line)
	})
	return testkit.Must(Open(Config{Dir: dir, Genesis: c.genesis, Logger: slog.New(slog.NewTextHandler(log, &slog.HandlerOptions{Level: slog.LevelDebug}))}))
}

// obstructTable makes the creation of a table fail, by a directory of its name.
func obstructTable(t *testing.T, dir string, number uint64) {
	if err := os.Mkdir(table.NewFilename(number, dir), 0o700); err != nil {
		t.Fatal(err)
	}
}

// afterExit returns a copy of the files of a ledger that stays open.
func afterExit(t *testing.T, dir string) string {
	copied := t.TempDir()
	copyDir(t, dir, copied)

	for _, path := range testkit.Must(dirglob.Match(copied, "*.sst")) {
		syscall.Rmdir(path) // of obstructTable
	}
	return copied
}

func awaitCompaction(t *testing.T, dir string) {
	t.Helper()
	testkit.Wait(t, "the deletion of the inputs", func() bool { return len(testkit.Must(dirglob.Match(dir, "00000[1-5].sst"))) == 0 })
}

func (c *blockMaker) wantAllTxs(l *Ledger) {
	c.tb.Helper()
	for _, b := range c.blocks {
		for i, tx := range b.Txs {
			if place, err := l.FindTx(tx.ID()); err != nil || place != (Place{b.Height, i}) {
				c.tb.Fatalf("transaction %d at height %d is at %v: %v", i, b.Height, place, err)
			}
		}
	}
}

// If this test fails after an update of Badger, that release has mended the fault in the package comment, and badgerfiles.Guard can go.
func TestBadgerStillDropsTables(t *testing.T) {
	testkit.Slow(t)
	dir := t.TempDir()
	o := badger.DefaultOptions(dir).WithLogger(nil).WithMemTableSize(8 << 20).WithValueLogFileSize(1 << 20)
	for i := range compactedTables {
		db := testkit.Must(badger.Open(o.WithNumCompactors(0)))
		err := db.Update(func(txn *badger.Txn) error {
			return errors.Join(txn.Set([]byte("key"), nil), txn.Set(fmt.Append(nil, i), nil))
		})
		if err := errors.Join(err, db.Close()); err != nil {
			t.Fatal(err)
		}
	}
	obstructTable(t, dir, compactedTables+1)

	db := testkit.Must(badger.Open(o))
	defer db.Close()
	awaitCompaction(t, dir)

	err := db.View(func(txn *badger.Txn) error {
		_, err := txn.Get([]byte("key"))
		return err
	})
	if !errors.Is(err, badger.ErrKeyNotFound) {
		t.Errorf("Badger has kept the keys of a table that it could not create: %v", err)
	}
}

// No look-up misses a transaction of a dropped table, nothing is committed afterwards, and the next start has all keys again.
func TestLargeDroppedTableStopsTheLedgerAndIsRestored(t *testing.T) {
	for name, txs := range map[string]int{"the only table": 2, "one of two tables": 9000} {
		t.Run(name, func(t *testing.T) {
			c, dir := withTables(t, txs)
			obstructTable(t, dir, compactedTables+1)
			l := c.openBeforeCompaction(dir, func(string) {})
			isNamed := func(err error) bool {
				return errors.Is(err, badgerfiles.ErrDroppedTable) && !errors.Is(err, ErrCorrupt) && strings.Contains(err.Error(), droppedTableRemedy)
			}

			var err error
			for i, begun := 0, time.Now(); err == nil && time.Since(begun) < testkit.Deadline(); i++ {
				_, err = l.FindTx(c.blocks[0].Txs[i%txs].ID())
			}
			if !isNamed(err) {
				t.Fatalf("a look-up returns %v", err)
			}
			next := c.seal(c.tip, c.txs(1, 10))
			_, prefixErr := l.TxID([]byte{1, 2, 3, 4})
			for _, err := range []error{prefixErr, l.Damaged(), l.Append(next), l.Close()} {
				if !isNamed(err) {
					t.Errorf("error is %v", err)
				}
			}

			dir = afterExit(t, dir)
			before := fileHashes(t, dir)
			copied := testkit.Must(open(Config{Dir: dir, Genesis: c.genesis}, openDirectoryReadOnly))
			if err := copied.load(); err != nil {
				t.Fatal(err)
			}
			c.wantAllTxs(copied)
			if err := copied.Close(); err != nil || !maps.Equal(before, fileHashes(t, dir)) {
				t.Errorf("a reader has changed the files, or returns %v", err)
			}

			l = c.open(dir)
			c.wantAllTxs(l)
			awaitCompaction(t, dir)
			c.append(l, next)
			c.wantAllTxs(reopen(c, l, dir))
		})
	}
}

// A process may end before, while or after the inputs of a complete compaction are deleted.
func TestLargeCrashAfterACompactionLosesNothing(t *testing.T) {
	c, dir := withTables(t, 20)
	inputs := afterExit(t, dir)
	l := c.open(dir)
	awaitCompaction(t, dir)
	c.append(l, c.next(1, 10))

	for name, change := range map[string]func(input string) error{
		"all inputs are there": func(string) error { return nil },
		"one is truncated":     func(input string) error { return os.Truncate(input, 0) },
		"one is removed":       os.Remove,
	} {
		t.Run(name, func(t *testing.T) {
			c := *c
			c.tb = t
			crashed := c.snapshot(l)
			for number := uint64(1); number <= compactedTables; number++ {
				if err := copyFile(table.NewFilename(number, inputs), table.NewFilename(number, crashed)); err != nil {
					t.Fatal(err)
				}
			}
			if err := change(table.NewFilename(2, crashed)); err != nil {
				t.Fatal(err)
			}

			c.wantAllTxs(reopen(&c, c.open(crashed), crashed))
		})
	}
}

func TestCompactionWaitsForFileDescriptors(t *testing.T) {
	testkit.Slow(t)
	c, dir := withTables(t, 2)
	var limit syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &limit); err != nil {
		t.Fatal(err)
	}
	restore := func() { syscall.Setrlimit(syscall.RLIMIT_NOFILE, &limit) }
	defer restore()

	var hasWaited atomic.Bool
	l := c.openBeforeCompaction(dir, func(line string) {
		switch {
		case strings.Contains(line, tableBuiltLine) && !hasWaited.Load():
			syscall.Setrlimit(syscall.RLIMIT_NOFILE, &syscall.Rlimit{Max: limit.Max})
		case strings.Contains(line, "compaction waits") && strings.Contains(line, "ulimit"):
			hasWaited.Store(true)
			restore()
		}
	})
	defer l.Close()

	testkit.Wait(t, "the warning", hasWaited.Load)
	awaitCompaction(t, dir)
	c.wantAllTxs(l)
}

func TestCommitNeedsFreeInodes(t *testing.T) {
	disk, inside := inOwnNamespace(t)
	if !inside {
		return
	}
	c, dir := newChain(t, genesis.Limits{}), filepath.Join(disk, "ledger")
	l := c.open(dir)

	limitInodes(t, disk, 100)
	c.append(l, c.next(1, 10))
	limitInodes(t, disk, 60)
	if free, needed, err := DiskSpace(dir, c.genesis.BlockLimits()); err != nil || free >= needed {
		t.Errorf("DiskSpace gives no notice: %d bytes are free, and %d needed: %v", free, needed, err)
	}
	next := c.next(1, 10)
	if err := l.Append(next); !errors.Is(err, errNoSpace) || !strings.Contains(err.Error(), "inodes are free below "+dir) {
		t.Errorf("error is %v", err)
	}

	limitInodes(t, disk, 100)
	c.append(reopen(c, l, dir), next)
}
