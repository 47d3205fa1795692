package badgerfiles

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"

	"github.com/dgraph-io/badger/v4/table"
	"github.com/dgraph-io/badger/v4/y"
	"golang.org/x/sync/errgroup"
)

// Tables verifies the checksums in the tables that a manifest lists. It is safe for concurrent use, but for Close.
//
// This is necessary because Badger does not handle damaged tables correctly. With some damaged indexes and blocks it ends the process.
// Otherwise it silently skips a damaged block, and looks for the key in older tables. So it could return an older tip, or miss a committed
// transaction. A compaction would even drop the rest of the table. So Badger may read a key only after VerifyKey, VerifyPrefix or
// VerifyAll, and may compact only after VerifyAll.
type Tables struct{ list []*tableFile }

// TableError is the error of a table that is damaged or cannot be read.
type TableError struct {
	Path string
	Err  error
}

func (e *TableError) Error() string { return fmt.Sprintf("table %s: %v", filepath.Base(e.Path), e.Err) }
func (e *TableError) Unwrap() error { return e.Err }

// parallelOpens is the number of tables that are opened at once, so that the disk has several requests (a guess).
const parallelOpens = 8

// usualDescriptors is the number of open files for which a new process has room.
const usualDescriptors = 64

// OpenTables checks the manifest in a directory, and verifies those parts of its tables that Badger reads when it opens them: about 3 %
// of their bytes. Closed means that the database was closed cleanly, and logs are its write-ahead logs. The caller must call Close.
func OpenTables(dir string, closed bool, logs []Log) (*Tables, error) {
	listed, unlisted, err := listedTables(dir, closed)
	if err != nil {
		return nil, err
	}
	var flush *record
	if !closed {
		raw, err := readManifest(dir)
		if err != nil {
			return nil, err
		}
		if flush, err = failedFlush(dir, raw); err != nil {
			return nil, err
		}
	}
	if flush != nil {
		listed = slices.DeleteFunc(listed, func(id uint64) bool { return id == flush.created[0] })
	}

	ts := &Tables{list: make([]*tableFile, len(listed))}
	var opening errgroup.Group
	opening.SetLimit(parallelOpens)
	if len(listed) > usualDescriptors {
		opening.Go(func() error {
			growDescriptorTable(len(listed))
			return nil
		})
	}
	for i, id := range listed {
		opening.Go(func() (err error) {
			path := table.NewFilename(id, dir)
			if ts.list[i], err = openTable(path); err != nil {
				return &TableError{path, err}
			}
			return nil
		})
	}
	err = opening.Wait()
	if err == nil && flush != nil && !followsTables(logs, ts.MaxVersion()) {
		err = &TableError{table.NewFilename(flush.created[0], dir), errors.New("the file is missing or empty, and no log has its contents")}
	}
	if err == nil {
		err = checkUnlisted(dir, ts.MaxVersion(), unlisted, logs)
	}
	if err != nil {
		return nil, errors.Join(err, ts.Close())
	}
	return ts, nil
}

// Close releases the memory of the tables.
func (ts *Tables) Close() (err error) {
	for _, t := range ts.list {
		if t != nil {
			err = errors.Join(err, t.close())
		}
	}
	ts.list = nil
	return err
}

// Bytes returns the total size of the tables, and the number of bytes that were read to verify them so far.
func (ts *Tables) Bytes() (size, read int64) {
	for _, t := range ts.list {
		size, read = size+int64(len(t.data)), read+t.read.Load()
	}
	return size, read
}

// MaxVersion returns the highest version of a key.
func (ts *Tables) MaxVersion() (highest uint64) {
	for _, t := range ts.list {
		highest = max(highest, t.index.MaxVersion())
	}
	return highest
}

// each calls fn for each table, until fn returns an error.
func (ts *Tables) each(fn func(*tableFile) error) error {
	for _, t := range ts.list {
		if err := fn(t); err != nil {
			return &TableError{t.path, err}
		}
	}
	return nil
}

// VerifyAll verifies all blocks of the tables for whose paths selected returns true. Nil selects all tables.
func (ts *Tables) VerifyAll(ctx context.Context, selected func(path string) bool) error {
	return ts.each(func(t *tableFile) error {
		if selected != nil && !selected(t.path) {
			return nil
		}
		return t.verifyAll(ctx)
	})
}

// VerifyNewest verifies the tables that have keys of the last transaction, up to a total size. This is faster than verifying these keys one by one.
func (ts *Tables) VerifyNewest(maxBytes int64) error {
	newest := ts.MaxVersion()
	return ts.each(func(t *tableFile) error {
		if size := int64(len(t.data)); t.index.MaxVersion() == newest && size <= maxBytes {
			maxBytes -= size
			return t.verifyAll(context.Background())
		}
		return nil
	})
}

// VerifyKey verifies the blocks that Badger reads to get a key.
func (ts *Tables) VerifyKey(key []byte) error {
	hash := y.Hash(key)
	return ts.each(func(t *tableFile) error {
		if t.mayHave(key, hash) {
			return t.verifyPrefix(key)
		}
		return nil
	})
}

// VerifyPrefix verifies the blocks that Badger reads to list the keys with a prefix.
func (ts *Tables) VerifyPrefix(prefix []byte) error {
	return ts.each(func(t *tableFile) error { return t.verifyPrefix(prefix) })
}

// Get returns the newest value of a key, or nil if no table has the key. The value must be one that Badger stores in the table itself.
func (ts *Tables) Get(key []byte) ([]byte, error) {
	var newest Entry
	hash := y.Hash(key)
	err := ts.each(func(t *tableFile) error {
		if !t.mayHave(key, hash) {
			return nil
		}
		e, err := t.get(key)
		if e.Version > newest.Version {
			newest = e
		}
		return err
	})
	return newest.Value, err
}
