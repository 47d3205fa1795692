package ledger

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"grapevine/internal/files/diskwatch"
	"grapevine/ledger/internal/badgerfiles"
)

// Values that tests change.
var (
	// maxVerifiedAtOpen is the maximum size of a store's tables that are verified completely before the store is opened. This takes
	// less time than opening the store twice.
	maxVerifiedAtOpen int64 = 32 << 20
	// tableCheckDelay is the time from opening a store until its tables are verified, so that this does not slow down a start.
	tableCheckDelay = time.Second
)

// markSuffix is added to the name of a damaged table, as the name of an empty file. The next start verifies this table before it opens the
// store. Otherwise a node would start, report that it is ready, and fail, again and again.
const markSuffix = ".damaged"

// tableCheck verifies the tables of an open store in the background, so that a start need not read them. Until it has passed, each read
// verifies the blocks that Badger will read, and Badger must not compact. A nil tableCheck has nothing to verify.
type tableCheck struct {
	dir    string
	tables *badgerfiles.Tables

	timer   *time.Timer // begins the check
	cancel  context.CancelFunc
	running sync.WaitGroup
	passed  atomic.Bool
	failure atomic.Pointer[error] // the first damage that was found
}

// start schedules the check.
func (c *tableCheck) start(log *slog.Logger) {
	if c == nil {
		return
	}
	ctx, cancel := context.WithCancel(context.Background())
	c.cancel = cancel
	c.running.Add(1)
	c.timer = time.AfterFunc(tableCheckDelay, func() {
		defer c.running.Done()
		begun := time.Now()
		switch err := c.verifyAll(ctx, log); {
		case err == nil:
			size, _ := c.tables.Bytes()
			log.Info("the ledger's index is verified", "dir", c.dir, "bytes", size, "took", time.Since(begun).Round(time.Millisecond))
			c.passed.Store(true)
		case ctx.Err() == nil:
			log.Error("reading the ledger", "err", corruptError(c.dir, err))
			c.fail(err)
		}
	})
}

// shortageRetry is the interval between attempts to verify the tables while the process cannot open files.
const shortageRetry = 250 * time.Millisecond

// verifyAll verifies all tables. A lack of file descriptors or memory says nothing about them, so it logs that once, and tries again.
func (c *tableCheck) verifyAll(ctx context.Context, log *slog.Logger) error {
	for isFirst := true; ; isFirst = false {
		err := c.tables.VerifyAll(ctx, nil)
		if !errors.Is(err, syscall.EMFILE) && !errors.Is(err, syscall.ENFILE) && !errors.Is(err, syscall.ENOMEM) {
			return err
		}
		if isFirst {
			log.Error("reading the ledger", "err", corruptError(c.dir, err))
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(shortageRetry):
		}
	}
}

// verify verifies the blocks that Badger needs for a key or a prefix, with the given method.
func (c *tableCheck) verify(method func(*badgerfiles.Tables, []byte) error, key []byte) error {
	if c == nil || c.passed.Load() {
		return nil
	}
	err := method(c.tables, key)
	if err != nil {
		c.fail(err)
	}
	return err
}

// fail records the error of a table.
func (c *tableCheck) fail(err error) {
	if table, ok := errors.AsType[*badgerfiles.TableError](err); ok && c.failure.Load() == nil {
		diskwatch.WriteFile(table.Path+markSuffix, nil, 0o600) // without the mark, the next start finds the damage later
	}
	err = corruptError(c.dir, err)
	c.failure.CompareAndSwap(nil, &err)
}

// damage returns an error if a damaged table was found.
func (c *tableCheck) damage() error {
	if c == nil || c.failure.Load() == nil {
		return nil
	}
	return *c.failure.Load()
}

// hasPassed reports whether the check has verified all tables, so that it is not needed any more.
func (c *tableCheck) hasPassed() bool { return c != nil && c.passed.Load() }

// close ends the check. No read may be running.
func (c *tableCheck) close() error {
	if c == nil {
		return nil
	}
	if c.timer != nil {
		c.cancel()
		if c.timer.Stop() {
			c.running.Done()
		}
		c.running.Wait()
	}
	return c.tables.Close()
}

// isMarked reports whether an earlier process has found a table damaged.
func isMarked(table string) bool {
	_, err := os.Lstat(table + markSuffix)
	return err == nil
}

// removeMarks removes the marks in a directory whose marked tables have been verified.
func removeMarks(dir string) error {
	return removeMatching(dir, "*.sst"+markSuffix)
}

// Damaged returns an error if the ledger has found a damaged table since Open returned, and Open would have refused the ledger for it. Open
// leaves most of a large index to a check in the background. After damage, commits fail, and the next Open refuses the ledger.
//
// Damaged also returns an error if a compaction has dropped a table. Reads and commits then fail, and the next Open restores the table's keys.
func (l *Ledger) Damaged() (err error) {
	all := l.db.spans.list()
	for i, s := range all {
		if !s.mu.TryRLock() { // the store is being opened or closed, for which an orderer's loop must not wait
			continue
		}
		if db, ok := s.store.(*badgerStore); ok {
			err = errors.Join(err, db.droppedTable())
			if isReadByOpen := i >= len(all)-2; isReadByOpen {
				err = errors.Join(err, db.unverified.damage())
			}
		}
		s.mu.RUnlock()
	}
	return err
}

// awaitsCompaction reports whether the newest store has to be reopened, so that Badger compacts its tables. The caller must hold commitLock.
func (d *database) awaitsCompaction() bool {
	db, ok := d.spans.newest().store.(*badgerStore)
	return ok && db.unverified.hasPassed()
}
