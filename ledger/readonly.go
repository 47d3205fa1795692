package ledger

import (
	"errors"
	"fmt"
	"log/slog"
	"math"
	"os"
	"strings"

	"github.com/dgraph-io/badger/v4"

	"grapevine/chain"
	"grapevine/ledger/internal/badgerfiles"
)

// openReadOnly opens a database for reading, and changes nothing in its directory.
//
// Badger's read-only mode does not suffice. After a crash Badger can open a database only for
// writing: it truncates the logs, flushes them to tables, and removes unlisted tables. Even in
// read-only mode it writes a file with statistics. So openReadOnly creates a temporary directory
// for Badger. In this directory, the files that Badger writes to are copies: at most one value log
// file and the write-ahead logs of two memtables. The immutable files, which are the tables and the
// older value log files, are symbolic links, since the chain may be larger than the free disk space.
//
// If there is nothing to recover, Badger opens all files in read-only mode. Compaction is always
// disabled: Badger truncates a table before it removes the table, and so would truncate the original
// file to which the link refers.
func openReadOnly(dir string, rules *chain.Rules, logger *slog.Logger) (*badgerStore, error) {
	unlock, err := lockLedger(dir, true, logger)
	if err != nil {
		return nil, err
	}
	return openCopy(dir, rules, logger, unlock)
}

// openCopy is openReadOnly for a caller that has locked the directory. It calls unlock after an error, or when the store is closed.
func openCopy(dir string, rules *chain.Rules, logger *slog.Logger, unlock func() error) (_ *badgerStore, err error) {
	release := unlock
	defer func() {
		if err != nil {
			err = errors.Join(err, release())
		}
	}()
	recovery, _, err := checkFiles(dir, rules, math.MaxInt64)
	if err != nil {
		return nil, err
	}
	copyDir, err := os.MkdirTemp("", "grapevine-verify-*")
	if err != nil {
		return nil, fmt.Errorf("making a directory for copies: %w: name a writable place with TMPDIR", err)
	}
	release = func() error { return errors.Join(os.RemoveAll(copyDir), unlock()) }
	if err := badgerfiles.FillCopy(dir, copyDir, recovery.Closed()); err != nil {
		return nil, fmt.Errorf("copying the logs of ledger %s to %s: %w: make room there, or name another place with TMPDIR", dir, copyDir, err)
	}
	s := &badgerStore{dir: copyDir, recovery: recovery, log: newBadgerLog(logger), release: release, freeSpace: freeSpace}
	recoverySpace := uint64(2 * max(memTableSize(rules.Limits), badgerfiles.WALMemTableSize(dir))) // for the tables of two memtables
	if err := s.checkFree(recoverySpace); err != nil && !recovery.Closed() {
		return nil, fmt.Errorf("reading ledger %s from copies of its logs: %w, or name another place with TMPDIR", dir, err)
	}
	if err := s.undoUnfinished(); err != nil {
		return nil, err
	}
	o := badgerOptions(copyDir, rules.Limits, s.log)
	o.ReadOnly = recovery.Closed()
	disableCompaction(&o)
	if s.db, err = badger.Open(o); err == nil {
		if err = s.log.takeError(); err != nil {
			err = errors.Join(err, s.db.Close())
		}
	}
	if err != nil { // name the ledger's directory in the error; Badger does not wrap errors, so that the text is sufficient
		return nil, openError(dir, errors.New(strings.ReplaceAll(err.Error(), copyDir, dir)))
	}
	return s, nil
}

// openIdle opens the store of a span that gets no more blocks. If the store was not closed cleanly, openIdle recovers it, and Badger can
// write to it. Otherwise Badger opens it in read-only mode, which takes less memory.
func openIdle(dir string, rules *chain.Rules, logger *slog.Logger) (*badgerStore, error) {
	recovery, unverified, err := checkFiles(dir, rules, maxVerifiedAtOpen)
	if err != nil {
		return nil, err
	}
	if !recovery.Closed() {
		if err := unverified.close(); err != nil {
			return nil, err
		}
		return openDir(dir, rules, logger)
	}
	s := &badgerStore{dir: dir, recovery: recovery, unverified: unverified, release: releaseNothing, log: newBadgerLog(logger), freeSpace: freeSpace}
	o := badgerOptions(dir, rules.Limits, s.log)
	o.ReadOnly = true
	if s.db, err = badger.Open(o); err != nil {
		return nil, errors.Join(openError(dir, err), unverified.close())
	}
	unverified.start(logger)
	return s, nil
}
