//go:build linux

package ledger

import (
	"encoding/binary"
	"errors"
	"log/slog"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/dgraph-io/badger/v4"

	"grapevine/block"
	"grapevine/genesis"
	"grapevine/internal/test/testkit"
)

// openOnFullDisk opens a ledger whose disk has so many bytes left when its compaction is about to create a table. It returns when
// that is so. The compaction goes on when the test calls resume.
func (c *blockMaker) openOnFullDisk(t *testing.T, disk string, left int64) (l *Ledger, resume func(), hasWaited *atomic.Bool) {
	var hasBegun atomic.Bool
	hasWaited = new(atomic.Bool)
	resumed := make(chan struct{})
	l = c.openBeforeCompaction(filepath.Join(disk, "ledger"), func(line string) {
		if strings.Contains(line, tableBuiltLine) {
			hasBegun.Store(true)
			<-resumed
		}
		if strings.Contains(line, "compaction waits") && strings.Contains(line, "MiB that are free") {
			hasWaited.Store(true)
		}
	})

	testkit.Wait(t, "the compaction", hasBegun.Load)
	fillDisk(t, disk, left)
	return l, func() { close(resumed) }, hasWaited
}

// A compaction neither fills the disk nor makes a commit fail, and goes on when there is room.
func TestLargeCompactionWaitsForDiskSpace(t *testing.T) {
	disk, inside := inOwnNamespace(t)
	if !inside {
		return
	}
	dir := filepath.Join(disk, "ledger")
	c := writeTables(t, dir, compactedTables, 2)

	l, resume, hasWaited := c.openOnFullDisk(t, disk, 26<<20)
	resume()
	testkit.Wait(t, "the warning", hasWaited.Load)
	c.append(l, c.next(1, 10))

	refusal := badgerOf(l).checkSpace() // the commit has allocated space ahead
	if !errors.Is(refusal, errNoSpace) || !strings.Contains(refusal.Error(), "writing needs 64") {
		t.Errorf("with less space than a flush needs, the error is %v", refusal)
	}

	testkit.NoError(t, os.Remove(filepath.Join(disk, "another's")))
	awaitCompaction(t, dir)
	c.wantAllTxs(l)

	testkit.Wait(t, "the end of the compaction", func() bool { return !badgerOf(l).guard.IsCompacting() })
	fillDisk(t, disk, 60<<20)
	if err := badgerOf(l).checkSpace(); !errors.Is(err, errNoSpace) {
		t.Errorf("without a compaction, and with less than the reserve, the error is %v", err)
	}
	testkit.NoError(t, l.Close())
}

// Neither Close nor a commit waits for a compaction that lacks space. The ledger names the cause, and opens once there is room.
func TestLargeCompactionWithoutSpaceKeepsNobodyWaiting(t *testing.T) {
	disk, inside := inOwnNamespace(t)
	if !inside {
		return
	}
	dir := filepath.Join(disk, "ledger")

	for _, tables := range []int{compactedTables, maxLevelZeroTables} {
		c := writeTables(t, dir, tables, 2)
		l, resume, _ := c.openOnFullDisk(t, disk, 20<<20)
		resume()

		if tables == maxLevelZeroTables {
			testkit.Wait(t, "the failure", func() bool { return errors.Is(l.Damaged(), errNoSpace) })
		}
		if err := l.Close(); err == nil || !strings.Contains(err.Error(), "a compaction needs more than") {
			t.Errorf("with %d tables, Close returns %v", tables, err)
		}

		exited := afterExit(t, dir)
		l = c.open(exited)
		awaitCompaction(t, exited)
		c.wantAllTxs(l)
		testkit.NoError(t, l.Close())

		emptyDisk(t, disk)
	}
}

// The ledger's options give tables of one size at every level. All sizes are scaled down, so that a short test fills four levels.
func TestLargeTablesDoNotGrowWithTheChain(t *testing.T) {
	const scale, commits, keysPerCommit = 128, 2000, 25
	dir := t.TempDir()
	o := badgerOptions(dir, newChain(t, genesis.Limits{}).genesis.BlockLimits(), newBadgerLog(slog.New(slog.DiscardHandler)))
	o.MemTableSize /= scale
	o.BaseTableSize /= scale
	o.BaseLevelSize /= scale
	o.BlockSize = 512
	o.SyncWrites = false
	db := testkit.Must(badger.Open(o))
	defer db.Close()

	for range commits {
		testkit.NoError(t, db.Update(func(txn *badger.Txn) (err error) {
			for range keysPerCommit {
				key := make([]byte, idKeySize)
				binary.BigEndian.PutUint64(key, rand.Uint64())
				err = errors.Join(err, txn.Set(key, make([]byte, entrySize)))
			}
			return err
		}))
	}

	levels := map[int]bool{}
	for _, table := range db.Tables() {
		levels[table.Level] = true
		if size := int64(table.OnDiskSize) * scale; table.Level > 0 && size > tableSize*5/4 {
			t.Fatalf("a table of level %d stands for %d KiB", table.Level, size>>10)
		}
	}
	if !levels[5] || !levels[6] {
		t.Errorf("the test has filled only the levels %v", levels)
	}
}

// Badger needs four tables for a merge of level 0 with itself.
func TestLargeCommitsPreventMergesOfLevelZero(t *testing.T) {
	const txs = 1000
	c := newChain(t, genesis.Limits{MaxBlockTxs: txs})
	l := c.open(t.TempDir())
	defer l.Close()

	guard := badgerOf(l).guard
	for guard.LevelZeroTables() < 4 {
		b := c.seal(c.tip, c.unsignedTxs(txs, block.TxOverhead+8))
		c.tip = b.Tip()
		c.append(l, b)
	}
	if atRisk := guard.PreventLevelZeroMerges(); atRisk >= 4 {
		t.Errorf("Badger may merge %d tables", atRisk)
	}
}

// Btrfs frees the space of deleted tables only when it is synced.
func TestLargeUnfinishedTablesMakeRoomOnBtrfs(t *testing.T) {
	parent, inside := inOwnNamespace(t)
	if !inside {
		return
	}
	v, image := loopVolume{t: t, dir: parent}, filepath.Join(t.TempDir(), "image")
	v.run("truncate", "-s", "320M", image)
	v.run("mkfs.btrfs", "-q", image)
	v.run("mount", "-o", "loop", image, v.dir)
	defer v.run("umount", "--lazy", v.dir)

	dir := filepath.Join(v.dir, "ledger")
	c := writeTables(t, dir, 1, 2)
	testkit.NoError(t, os.WriteFile(filepath.Join(dir, "000009.sst"), make([]byte, 96<<20), 0o600))
	v.run("sync", "-f", v.dir)
	fillDisk(t, v.dir, 25<<20)
	v.run("sync", "-f", v.dir)

	l := c.open(dir)
	c.append(l, c.next(1, 10))
	testkit.NoError(t, l.Close())
}
