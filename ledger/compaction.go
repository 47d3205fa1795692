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

	"grapevine/durable"
	"grapevine/ledger/internal/badgerfiles"
)

// spareFiles is the number of inodes and of file descriptors that must be free before a compaction creates a table. It writes up
// to 13 tables at once.
const spareFiles = 16

// droppedTableRemedy follows an error that matches badgerfiles.ErrDroppedTable.
const droppedTableRemedy = "no data is lost, and the next start undoes the compaction: check the volume's free space and inodes, " +
	"the limit of open files and the system's log, and start again"

// unfinishedRemedy follows an error that matches badgerfiles.ErrUnfinished.
const unfinishedRemedy = "no data is lost, and the next start undoes the change: check the volume's free space and the system's log, and start again"

// shortageGate makes the compactions of a store wait while inodes or file descriptors are short, since a failure would stop the node.
type shortageGate struct {
	store   *badgerStore
	isOpen  atomic.Bool // Badger is being closed, and waits for its compaction
	warning sync.Once
}

// wait returns when a compaction may create a table.
func (g *shortageGate) wait() {
	for !g.isOpen.Load() {
		err := errors.Join(checkInodes(g.store.dir, spareFiles), checkDescriptors(spareFiles))
		if err == nil {
			return
		}

		g.warning.Do(func() { g.store.log.logger.Warn("the ledger's compaction waits", "dir", g.store.dir, "err", err) })
		time.Sleep(shortageRetry)
	}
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
	s.gate = &shortageGate{store: s}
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
		s.gate.isOpen.Store(true)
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
func (s *badgerStore) settleTables() error {
	if err := s.undoUnfinished(); err != nil {
		return err
	}
	if err := badgerfiles.RemoveUnlistedTables(s.dir); err != nil {
		return fmt.Errorf("deleting unfinished tables of ledger %s: %w", s.dir, err)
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
