package ledger

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/dgraph-io/badger/v4"

	"grapevine/block"
	"grapevine/durable"
	"grapevine/ledger/internal/badgerfiles"
)

const (
	// tableSize is the size of the tables that a compaction writes, at all levels. Its memory and its disk space are multiples of
	// this size. Smaller tables take more open files.
	tableSize = 3 << 20
	// levelRatio is how much larger each level is than the one above it. A compaction rewrites about so many tables of the next level.
	// With a lower ratio, the first of Badger's six levels would grow below a billion transactions.
	levelRatio = 6
	// maxLevelZeroTables is the number of tables in level 0 at which commits wait for a compaction. That begins at five, and rewrites them all.
	maxLevelZeroTables = 7
)

// compactionSpace returns the part of commitSpace that is for a compaction. The tables of level 0 grow with the memtables.
func compactionSpace(l block.Limits) uint64 {
	return uint64(max(40<<20, 5*memTableSize(l)))
}

// spareFiles is the number of inodes and of file descriptors that must be free before a compaction creates a table. It writes up
// to 13 tables at once.
const spareFiles = 16

// droppedTableRemedy follows an error that matches badgerfiles.ErrDroppedTable.
const droppedTableRemedy = "no data is lost, and the next start undoes the compaction: check the volume's free space and inodes, " +
	"the limit of open files and the system's log, and start again"

// unfinishedRemedy follows an error that matches badgerfiles.ErrUnfinished.
const unfinishedRemedy = "no data is lost, and the next start undoes the change: check the volume's free space and the system's log, and start again"

// shortageGate makes the compactions of a store wait while disk space, inodes or file descriptors are short, since a failure would stop
// the node. Without disk space it would end the process by SIGBUS.
type shortageGate struct {
	store     *badgerStore
	leastFree uint64      // the free disk space that a new table needs
	isClosing atomic.Bool // Badger is being closed, and waits for its compaction
	warning   sync.Once
}

// wait returns nil when a compaction may create a table. It does not keep Close or a commit waiting: the compaction then tries,
// unless the disk is full.
func (g *shortageGate) wait() error {
	for {
		lackOfSpace := g.checkSpace()
		lack := errors.Join(lackOfSpace, checkInodes(g.store.dir, spareFiles), checkDescriptors(spareFiles))
		isAwaited := g.isClosing.Load() || g.store.guard.LevelZeroTables() >= maxLevelZeroTables
		if lack == nil || isAwaited {
			return lackOfSpace
		}

		g.warning.Do(func() { g.store.log.logger.Warn("the ledger's compaction waits", "dir", g.store.dir, "err", lack) })
		time.Sleep(shortageRetry)
	}
}

// checkSpace returns an error if another table would take space that commits need. That happens only to a compaction which exceeds
// compactionSpace, or if another program has filled the disk.
func (g *shortageGate) checkSpace() error {
	free, err := freeSpace(g.store.dir)
	if err != nil || free >= g.leastFree {
		return nil // a commit reports a disk that fails
	}
	return fmt.Errorf("a compaction needs more than the %d MiB that are free below %s: %w", free>>20, g.store.dir, errNoSpace)
}

// checkInodes returns an error if fewer than so many files can be created below a directory.
func checkInodes(dir string, needed uint64) error {
	if free := freeInodes(dir); free < needed {
		return fmt.Errorf("%d inodes are free below %s, and writing needs %d: %w", free, dir, needed, errNoSpace)
	}
	return nil
}

// checkDescriptors returns an error if the process cannot open so many more files.
func checkDescriptors(needed int) error {
	for range needed {
		f, err := os.Open(os.DevNull)
		if errors.Is(err, syscall.EMFILE) || errors.Is(err, syscall.ENFILE) {
			return fmt.Errorf("fewer than %d file descriptors are free: %s", needed, systemRemedy(err))
		}
		if err == nil {
			defer f.Close()
		}
	}
	return nil
}

// openGuarded opens Badger with a guard for its compactions.
func (s *badgerStore) openGuarded(o badger.Options) (err error) {
	s.gate = &shortageGate{store: s, leastFree: s.leastSpace + tableSize}
	s.guard = badgerfiles.NewGuard(s.log, s.gate.wait)
	o.Logger = s.guard
	if s.db, err = badger.Open(o); err != nil {
		return err
	}

	if !s.guard.Attach(s.db) {
		s.log.Warningf("this program does not link Badger %s, so the ledger cannot check its compactions", badgerfiles.Version)
	}
	return nil
}

// closeBadger closes Badger, unless the guard has halted it. The files then remain as after a crash.
func (s *badgerStore) closeBadger() error {
	if err := s.droppedTable(); err != nil {
		return err
	}

	if s.gate != nil {
		s.gate.isClosing.Store(true)
	}
	return s.db.Close()
}

// droppedTable returns an error if a compaction has dropped a table, so that reads may have missed keys, or if a change of the
// tables is unfinished.
func (s *badgerStore) droppedTable() error {
	if err := s.guard.Confirm(); err != nil {
		return corruptError(s.dir, err)
	}
	return nil
}

// settleTables leaves only the tables that Badger is to open. So the remains of a compaction do not count against the free space.
func (s *badgerStore) settleTables(l block.Limits) error {
	if err := s.undoUnfinished(); err != nil {
		return err
	}

	removed, err := badgerfiles.RemoveUnlistedTables(s.dir)
	if err != nil {
		return fmt.Errorf("deleting unfinished tables of ledger %s: %w", s.dir, err)
	}
	if needed := commitSpace(l) + 2*reserveStep; removed > 0 && s.checkFree(needed) != nil {
		awaitFreed(s.dir, needed)
	}
	return nil
}

// undoUnfinished restores the tables from before a compaction or flush that was not known to be complete when the process ended.
// It must run before Badger opens the store, and deletes these tables.
func (s *badgerStore) undoUnfinished() error {
	if s.recovery.Closed() {
		return nil
	}
	manifest, err := badgerfiles.WithoutUnfinished(s.dir)
	if err != nil {
		return corruptError(s.dir, err)
	}
	if manifest == nil {
		return nil
	}

	if err := s.checkFree(reserveStep); err != nil {
		return fmt.Errorf("opening ledger: %w", err)
	}
	s.log.logger.Info("undoing an unfinished change of the ledger's tables", "dir", s.dir)
	return durable.Replace(filepath.Join(s.dir, badger.ManifestFilename), manifest, 0o600)
}
