package badgerfiles

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"github.com/dgraph-io/badger/v4/skl"
	"golang.org/x/sync/errgroup"

	"grapevine/internal/files/dirglob"
	"grapevine/internal/files/diskwatch"
)

// NonEmpty returns the non-empty files that match a pattern, sorted by name. If a process is
// killed after it has created a log and before it has set the size, an empty file remains.
func NonEmpty(dir, pattern string) ([]string, error) {
	paths, err := dirglob.Match(dir, pattern) // sorted
	if err != nil {
		return nil, fmt.Errorf("listing files: %w", err)
	}
	return slices.DeleteFunc(paths, isEmpty), nil
}

func isEmpty(path string) bool {
	info, err := os.Stat(path)
	return err == nil && info.Size() == 0
}

// RemoveEmptyLogs removes empty logs. This is necessary because Badger cannot open a directory with
// an empty log: it treats the log as a file that it has just created.
func RemoveEmptyLogs(dir string) error {
	for _, pattern := range []string{"*.mem", "*.vlog"} {
		all, err := dirglob.Match(dir, pattern)
		if err != nil {
			return fmt.Errorf("listing logs: %w", err)
		}
		for _, path := range all {
			if !isEmpty(path) {
				continue
			}
			if err := diskwatch.Remove(path); err != nil {
				return fmt.Errorf("removing an empty log: %w", err)
			}
		}
	}
	return nil
}

// WALMemTableSize returns the size of the memtables that belonged to the write-ahead logs in a directory. It is half of a
// log's size. Badger replays each log to a new memtable, which must not be smaller than the old one. The old memtable was
// larger if the network had higher limits at that time.
//
// Badger truncates a log when it has replayed it. After a crash at that point, only the log's entries tell what they need.
func WALMemTableSize(dir string) (size int64) {
	logs, _ := dirglob.Match(dir, "*.mem") // Badger lists the directory next, and reports an error
	for _, path := range logs {
		if info, err := os.Stat(path); err == nil {
			size = max(size, info.Size()/2, truncatedLogNeeds(path, info.Size()))
		}
	}
	return size
}

// truncatedLogNeeds returns a size of memtables that suffices for the entries of a truncated write-ahead log. For other logs, which end with
// zeros, it returns 0. Errors are left to Badger.
func truncatedLogNeeds(path string, size int64) int64 {
	f, err := os.Open(path)
	if err != nil {
		return 0
	}
	defer f.Close()
	var end [8]byte // of a transaction's end mark: digits and a checksum
	if _, err := f.ReadAt(end[:], size-int64(len(end))); err != nil || end == [8]byte{} {
		return 0
	}

	log, _ := ScanLog(path)
	return log.ValidEnd + log.entries*int64(skl.MaxNodeSize)
}

// FillCopy puts a copy of each file in a store's directory, or a link to it, into copyDir. If the store was closed cleanly, Badger will write
// to none of its logs.
func FillCopy(dir, copyDir string, closed bool) error {
	dir, err := diskwatch.Abs(dir)
	if err != nil {
		return err
	}
	logs, err := NonEmpty(dir, "*.vlog")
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
		hasEntries := info.Size() > LogHeaderSize // Badger removes value log files without entries, and so needs copies of them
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

// PreloadValueLog reads the headers of all value log files into the page cache. Badger reads them one after the other through mappings, for
// which the kernel would read hundreds of KiB from each file. Errors are left to Badger.
func PreloadValueLog(dir string) {
	paths, _ := dirglob.Match(dir, "*.vlog")
	var reading errgroup.Group
	reading.SetLimit(parallelOpens)
	for _, path := range paths {
		reading.Go(func() error {
			f, err := os.Open(path)
			if err != nil {
				return err
			}
			defer f.Close()
			_, err = f.Read(make([]byte, LogHeaderSize))
			return err
		})
	}
	reading.Wait()
}
