package ledger

import (
	"errors"
	"fmt"
	"io"
	"log/slog"
	"math"
	"os"
	"path/filepath"
	"strings"

	"github.com/dgraph-io/badger/v4"

	"grapevine/chain"
	"grapevine/internal/dirglob"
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
func openReadOnly(dir string, rules *chain.Rules, logger *slog.Logger) (_ *badgerStore, err error) {
	unlock, err := lockLedger(dir, true, logger)
	if err != nil {
		return nil, err
	}
	release := unlock
	defer func() {
		if err != nil {
			err = errors.Join(err, release())
		}
	}()
	recovery, err := checkFiles(dir, rules)
	if err != nil {
		return nil, err
	}
	copyDir, err := os.MkdirTemp("", "grapevine-verify-*")
	if err != nil {
		return nil, fmt.Errorf("making a directory for copies: %w: name a writable place with TMPDIR", err)
	}
	release = func() error { return errors.Join(os.RemoveAll(copyDir), unlock()) }
	if err := fillCopy(dir, copyDir, recovery.Closed()); err != nil {
		return nil, fmt.Errorf("copying the logs of ledger %s to %s: %w: make room there, or name another place with TMPDIR", dir, copyDir, err)
	}
	s := &badgerStore{dir: copyDir, recovery: recovery, log: newBadgerLog(logger), release: release, commitSpace: commitSpace(rules.Limits), freeSpace: freeSpace}
	if err := s.checkSpace(); err != nil && !recovery.Closed() { // only a recovery needs disk space
		return nil, fmt.Errorf("reading ledger %s from copies of its logs: %w, or name another place with TMPDIR", dir, err)
	}
	o := badgerOptions(copyDir, rules.Limits, s.log)
	o.ReadOnly = recovery.Closed()
	o.NumCompactors = 0
	o.NumLevelZeroTablesStall = math.MaxInt // otherwise Badger would wait for a compaction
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
	recovery, err := checkFiles(dir, rules)
	if err != nil {
		return nil, err
	}
	if !recovery.Closed() {
		return openDir(dir, rules, logger)
	}
	s := &badgerStore{dir: dir, recovery: recovery, release: releaseNothing, log: newBadgerLog(logger), freeSpace: freeSpace}
	o := badgerOptions(dir, rules.Limits, s.log)
	o.ReadOnly = true
	if s.db, err = badger.Open(o); err != nil {
		return nil, openError(dir, err)
	}
	return s, nil
}

// fillCopy puts a copy of each file in a store's directory, or a link to it, into copyDir. If the store was closed cleanly, Badger will write
// to none of its logs.
func fillCopy(dir, copyDir string, closed bool) error {
	dir, err := filepath.Abs(dir)
	if err != nil {
		return err
	}
	logs, err := nonEmptyFiles(dir, "*.vlog")
	if err != nil {
		return err
	}
	lastLog := ""
	if len(logs) > 0 {
		lastLog = logs[len(logs)-1]
	}
	all, err := dirglob.Match(dir, "*")
	if err != nil {
		return err
	}
	for _, from := range all {
		info, err := os.Stat(from)
		if err != nil {
			return err
		}
		to, kind := filepath.Join(copyDir, filepath.Base(from)), filepath.Ext(from)
		isTable := kind == ".sst"
		hasEntries := info.Size() > logHeaderSize // Badger removes value log files without entries, and so needs copies of them
		isOldValueLog := kind == ".vlog" && (closed || from != lastLog && hasEntries)
		switch {
		case !info.Mode().IsRegular(): // omit directories
		case kind != "" && info.Size() == 0: // omit a log or table whose creation was interrupted by a crash
		case isTable, isOldValueLog:
			err = os.Symlink(from, to)
		default:
			err = copyPages(from, to)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// copyPages copies a file as a sparse file: pages that contain only zeros become holes.
func copyPages(from, to string) error {
	in, err := os.Open(from)
	if err != nil {
		return err
	}
	defer in.Close()
	out, err := os.OpenFile(to, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	err = eachPage(in, 0, func(at int64, page []byte) error {
		_, err := out.WriteAt(page, at)
		return err
	})
	size, serr := in.Seek(0, io.SeekEnd)
	return errors.Join(err, serr, out.Truncate(size), out.Close())
}
