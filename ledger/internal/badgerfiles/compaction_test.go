package badgerfiles

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/dgraph-io/badger/v4"
	"github.com/dgraph-io/badger/v4/options"
	"github.com/dgraph-io/badger/v4/table"

	"grapevine/internal/test/testkit"
)

// compactionLog calls a function when a compaction is done, and before the guard has checked it.
type compactionLog struct {
	t      *testing.T
	onDone func()
}

func (l compactionLog) Errorf(format string, args ...any)   { l.t.Errorf(format, args...) }
func (l compactionLog) Warningf(format string, args ...any) { l.t.Errorf(format, args...) }
func (l compactionLog) Infof(string, ...any)                {}
func (l compactionLog) Debugf(format string, _ ...any) {
	if strings.HasPrefix(format, compactionDone) {
		l.onDone()
	}
}

// smallTree returns options with which a few thousand keys fill several levels.
func smallTree(dir string) badger.Options {
	o := badger.DefaultOptions(dir).WithCompression(options.None).WithBlockCacheSize(0).WithMetricsEnabled(false)
	o.MemTableSize, o.BaseTableSize, o.BaseLevelSize, o.LevelSizeMultiplier = 64<<10, 8<<10, 32<<10, 3
	o.NumCompactors, o.NumLevelZeroTables = 2, 2
	o.ValueThreshold, o.ValueLogFileSize = 1<<10, 1<<20
	return o
}

func hashedKey(i int64) []byte {
	sum := sha256.Sum256(fmt.Append(nil, i))
	return sum[:]
}

// writeKeys commits new keys, and overwrites one, as a block does.
func writeKeys(db *badger.DB, from, to int64) error {
	return db.Update(func(txn *badger.Txn) error {
		err := txn.Set([]byte("tip"), hashedKey(to))
		for i := from; i < to; i++ {
			err = errors.Join(err, txn.Set(hashedKey(i), nil))
		}
		return err
	})
}

func readKey(db *badger.DB, i int64) error {
	return db.View(func(txn *badger.Txn) error {
		_, err := txn.Get(hashedKey(i))
		return err
	})
}

// The guard finds no loss in sound compactions of any level, beside flushes, reads and rewrites of the manifest. Each of them can
// be undone until it is checked, and none leaves a file behind.
func TestLargeGuardPassesSoundCompactions(t *testing.T) {
	const wantCompactions, keysPerCommit = 60, 20
	dir := t.TempDir()
	var compactions, written atomic.Int64
	guard := NewGuard(compactionLog{t, func() {
		if manifest, err := WithoutUnfinished(dir); manifest == nil {
			t.Errorf("a compaction cannot be undone before its check: %v", err)
		}
		compactions.Add(1)
	}}, func() error { return nil })
	db := testkit.Must(badger.Open(smallTree(dir).WithLogger(guard)))
	treeOf(db).setRewriteAfter(10)
	if !guard.Attach(db) {
		t.Fatal("Badger lacks a field")
	}

	var reading sync.WaitGroup
	reading.Go(func() {
		for i := int64(0); compactions.Load() < wantCompactions && !t.Failed(); i++ {
			count := written.Load()
			if count == 0 {
				continue
			}
			if err := errors.Join(readKey(db, i%count), guard.Confirm()); err != nil {
				t.Error(err)
			}
		}
	})
	for compactions.Load() < wantCompactions && !t.Failed() {
		if err := writeKeys(db, written.Load(), written.Load()+keysPerCommit); err != nil {
			t.Error(err)
		}
		written.Add(keysPerCommit)
	}
	reading.Wait()

	if err := errors.Join(db.Close(), guard.Confirm()); err != nil {
		t.Fatal(err)
	}
	if _, unlisted, err := listedTables(dir, true); err != nil || len(unlisted) > 0 {
		t.Errorf("the tables %v remain: %v", unlisted, err)
	}
}

// If the system cannot tell whether an input is there, Badger must not get to delete it.
func TestUnreadableInputIsAnError(t *testing.T) {
	path := table.NewFilename(1, t.TempDir())
	if isThere, err := isComplete(path); isThere || err != nil {
		t.Errorf("a missing table: %t, %v", isThere, err)
	}

	if err := os.Symlink(filepath.Base(path), path); err != nil {
		t.Fatal(err)
	}
	if _, err := isComplete(path); err == nil {
		t.Error("a table that cannot be opened counts as deleted")
	}
}
