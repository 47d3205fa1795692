package badgerfiles

import (
	"errors"
	"fmt"
	"math"
	"reflect"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/dgraph-io/badger/v4"
	"github.com/dgraph-io/badger/v4/table"
)

// ErrDroppedTable is matched if a compaction has reported success without one of its output tables.
var ErrDroppedTable = errors.New("a compaction of the index could not write all its tables")

// ErrUnfinished is matched if a flush or a compaction has failed after it had written its tables. Badger then deletes these tables,
// although the manifest may list them, in the file or in memory. It is also matched if a compaction was refused a table.
var ErrUnfinished = errors.New("a change of the index's tables has failed")

// The beginnings of the formats with which a compactor logs its steps. The first argument is the compactor's number.
const (
	tableBuilt       = "[%d] LOG Compact. Added %d keys." // before the table's file is created
	compactionDone   = "[Compactor: %d] Compaction for level: %d DONE"
	compactionFailed = "[Compactor: %d] LOG Compact FAILED"
)

// The beginnings of the format with which a failed flush is logged, and of its error if the manifest is not concerned.
const (
	flushFailed     = "error flushing memtable to disk"
	tableNotCreated = "error while creating table"
)

// attachTimeout is how long a compaction waits for Attach. If badger.Open fails after it has started the compactors, it waits for them.
const attachTimeout = 30 * time.Second

// Guard keeps the input tables of each compaction on the disk until it has seen all the output tables. It is Badger's logger, since a
// compactor logs each step in its own goroutine, and so waits for the Guard.
//
// Only one compaction runs at a time, and none after a loss. So the manifest's last compaction is the only one that can be incomplete,
// and WithoutUnfinished can undo it. The methods that Badger does not call accept a nil Guard, which guards nothing.
type Guard struct {
	badger.Logger
	beforeTable func() error

	attached chan struct{} // closed when tree is set
	tree     *tree         // nil: the linked release of Badger has other fields

	mu      sync.Mutex                 // serializes changes of running, and guards compaction.built
	running atomic.Pointer[compaction] // nil: there is none; one that has dropped a table remains

	unfinished atomic.Pointer[error] // matches ErrUnfinished
}

// compaction is a compaction that has begun to write tables.
type compaction struct {
	compactor int
	before    [][]*table.Table // the tables of each level at its beginning, each with a reference
	built     []uint32         // the number of keys in each table that it has to write

	checked  chan struct{} // closed when loss is final
	loss     error
	released chan struct{} // closed when the next compaction may begin
}

// NewGuard returns the logger for a database that compacts. It passes all lines on to log. A compaction calls beforeTable before it
// creates a file, and halts after an error. The caller must call Attach when badger.Open has returned the database.
func NewGuard(log badger.Logger, beforeTable func() error) *Guard {
	return &Guard{Logger: log, beforeTable: beforeTable, attached: make(chan struct{})}
}

// Attach lets the compactions of a database begin. It returns false if it cannot guard them, since the program links another
// release of Badger.
func (g *Guard) Attach(db *badger.DB) bool {
	g.tree = treeOf(db)
	g.PreventLevelZeroMerges()
	close(g.attached)
	return g.tree != nil
}

// neverOld is a time of creation with which a table stays young.
var neverOld = time.Date(9999, time.January, 1, 0, 0, 0, 0, time.UTC)

// PreventLevelZeroMerges keeps Badger from merging the present tables of level 0 with each other, as it does if compaction has fallen
// behind. The builder of such a table allocates 256 MiB, and no option limits that. A merge takes four tables that are at least
// 10 s old, so the caller must call the method again before four more are flushed. It returns the number of tables that
// were still at risk.
func (g *Guard) PreventLevelZeroMerges() (atRisk int) {
	if g == nil || g.tree == nil {
		return 0
	}

	zero := g.tree.levels[0]
	zero.lock.Lock()
	defer zero.lock.Unlock()
	for _, t := range *zero.tables {
		if !t.CreatedAt.Equal(neverOld) {
			t.CreatedAt = neverOld // only in memory; nothing else reads it at level 0
			atRisk++
		}
	}
	return atRisk
}

// LevelZeroTables returns the number of tables in level 0. Attach must have returned true.
func (g *Guard) LevelZeroTables() int {
	zero := g.tree.levels[0]
	zero.lock.RLock()
	defer zero.lock.RUnlock()
	return len(*zero.tables)
}

// IsCompacting reports whether a compaction has begun to write tables, and has not yet deleted its inputs.
func (g *Guard) IsCompacting() bool { return g != nil && g.running.Load() != nil }

// Debugf follows the steps of a compaction.
func (g *Guard) Debugf(format string, args ...any) {
	g.Logger.Debugf(format, args...)

	switch {
	case strings.HasPrefix(format, tableBuilt):
		g.expectTable(argument[int](args, 0), argument[uint64](args, 1))
	case strings.HasPrefix(format, compactionDone):
		g.finish(argument[int](args, 0))
	}
}

// Warningf notices a compaction that has failed after it has begun to write tables.
func (g *Guard) Warningf(format string, args ...any) {
	if strings.HasPrefix(format, compactionFailed) {
		if c := g.running.Load(); c != nil && c.compactor == argument[int](args, 0) {
			c.loss = g.noteUnfinished(argument[error](args, 1))
			close(c.checked)
			g.halt(c.loss)
		}
	}
	g.Logger.Warningf(format, args...)
}

// Errorf notices a flush that has failed in the manifest. If Badger repeated it, it would delete the write-ahead log.
func (g *Guard) Errorf(format string, args ...any) {
	if strings.HasPrefix(format, flushFailed) {
		if cause := argument[error](args, 0); cause != nil && !strings.HasPrefix(cause.Error(), tableNotCreated) {
			g.halt(g.noteUnfinished(cause))
		}
	}
	g.Logger.Errorf(format, args...)
}

// noteUnfinished returns the error that Confirm returns from now on.
func (g *Guard) noteUnfinished(cause error) error {
	err := fmt.Errorf("%w: %w", ErrUnfinished, cause)
	g.unfinished.Store(&err)
	return err
}

// halt logs an error, and never returns to Badger. So the database cannot be closed cleanly either.
func (g *Guard) halt(err error) {
	g.Logger.Errorf("%v", err)
	select {}
}

// argument returns an argument of a log line, or zero if it has another type.
func argument[T any](args []any, i int) T {
	value, _ := args[i].(T)
	return value
}

// expectTable notes that a compactor is about to write a table with so many keys.
func (g *Guard) expectTable(compactor int, keys uint64) {
	select {
	case <-g.attached:
	case <-time.After(attachTimeout):
		return
	}
	if g.tree == nil || keys == 0 {
		return
	}

	for other := g.add(compactor, keys); other != nil; other = g.add(compactor, keys) {
		<-other.released
	}
	if err := g.beforeTable(); err != nil {
		g.halt(g.noteUnfinished(err))
	}
}

// add adds a table to a compactor's compaction, which begins with its first one. If another compaction is running, add only returns that.
func (g *Guard) add(compactor int, keys uint64) (other *compaction) {
	g.mu.Lock()
	defer g.mu.Unlock()

	c := g.running.Load()
	if c == nil {
		c = &compaction{compactor: compactor, before: g.tree.hold(), checked: make(chan struct{}), released: make(chan struct{})}
		g.running.Store(c)
	}
	if c.compactor != compactor {
		return c
	}
	c.built = append(c.built, uint32(keys))
	return nil
}

// finish checks a compactor's compaction, and deletes its inputs. After a loss it never returns.
func (g *Guard) finish(compactor int) {
	c := g.running.Load()
	if c == nil || c.compactor != compactor {
		return
	}

	c.loss = c.compare(g.tree.tables())
	close(c.checked)
	if c.loss != nil {
		g.halt(c.loss)
	}

	if err := g.tree.release(c.before); err != nil {
		g.Logger.Warningf("deleting the inputs of a compaction: %v", err)
	}
	g.running.Store(nil)
	close(c.released)
}

// compare returns an error unless the given tables include all that the compaction had to write.
func (c *compaction) compare(now []*table.Table) error {
	isOld := map[*table.Table]bool{}
	var newestVersion uint64
	for _, t := range slices.Concat(c.before...) {
		isOld[t] = true
		newestVersion = max(newestVersion, t.MaxVersion())
	}

	missing := slices.Clone(c.built)
	for _, t := range now {
		isOutput := !isOld[t] && t.MaxVersion() <= newestVersion // a flushed memtable has later versions
		if i := slices.Index(missing, t.KeyCount()); isOutput && i >= 0 {
			missing = slices.Delete(missing, i, i+1)
		}
	}
	if len(missing) > 0 {
		return fmt.Errorf("%w: %d of %d are missing", ErrDroppedTable, len(missing), len(c.built))
	}
	return nil
}

// Confirm returns nil if no keys were missing in the reads that have returned so far, and the manifest is sound. Otherwise the
// error matches ErrDroppedTable or ErrUnfinished.
//
// It waits only between the moment at which a compaction replaces its inputs and its check, and so never for the disk.
func (g *Guard) Confirm() error {
	if g == nil {
		return nil
	}
	if err := g.unfinished.Load(); err != nil {
		return *err
	}

	c := g.running.Load()
	if c == nil || !g.tree.hasReplaced(c.before) {
		return nil
	}

	<-c.checked
	return c.loss
}

// tree gives access to the unexported fields of a database that describe its tables.
type tree struct {
	levels []level

	manifestLock *sync.Mutex
	rewriteAfter *int // guarded by manifestLock; the number of deletions after which Badger rewrites the manifest without its history
	usualRewrite int
}

type level struct {
	lock   *sync.RWMutex
	tables *[]*table.Table // guarded by lock
}

// treeOf returns nil if a field is missing.
func treeOf(db *badger.DB) *tree {
	t := &tree{
		manifestLock: pointerTo[sync.Mutex](reflect.ValueOf(db), "manifest", "appendLock"),
		rewriteAfter: pointerTo[int](reflect.ValueOf(db), "manifest", "deletionsRewriteThreshold"),
	}
	handlers := field(reflect.ValueOf(db), "lc", "levels")
	if t.manifestLock == nil || t.rewriteAfter == nil || handlers.Kind() != reflect.Slice {
		return nil
	}
	t.usualRewrite = *t.rewriteAfter

	for i := range handlers.Len() {
		l := level{pointerTo[sync.RWMutex](handlers.Index(i), "RWMutex"), pointerTo[[]*table.Table](handlers.Index(i), "tables")}
		if l.lock == nil || l.tables == nil {
			return nil
		}
		t.levels = append(t.levels, l)
	}
	return t
}

// hold returns the tables of each level. Until release, Badger deletes none of their files, and keeps the manifest's history.
func (t *tree) hold() (held [][]*table.Table) {
	t.setRewriteAfter(math.MaxInt)

	for _, l := range t.levels {
		l.lock.RLock()
		for _, each := range *l.tables {
			each.IncrRef()
		}
		held = append(held, slices.Clone(*l.tables))
		l.lock.RUnlock()
	}
	return held
}

// release deletes the held tables that are no longer in use.
func (t *tree) release(held [][]*table.Table) (err error) {
	for _, each := range slices.Concat(held...) {
		err = errors.Join(err, each.DecrRef())
	}

	t.setRewriteAfter(t.usualRewrite)
	return err
}

func (t *tree) setRewriteAfter(deletions int) {
	t.manifestLock.Lock()
	defer t.manifestLock.Unlock()
	*t.rewriteAfter = deletions
}

// hasReplaced reports whether a compaction has changed the levels since hold returned them. A flush only appends to level 0.
func (t *tree) hasReplaced(held [][]*table.Table) bool {
	for i, l := range t.levels {
		l.lock.RLock()
		now := *l.tables
		isKept := len(now) >= len(held[i]) && slices.Equal(now[:len(held[i])], held[i])
		l.lock.RUnlock()

		if !isKept {
			return true
		}
	}
	return false
}

// tables returns the tables of all levels.
func (t *tree) tables() (all []*table.Table) {
	for _, l := range t.levels {
		l.lock.RLock()
		all = append(all, *l.tables...)
		l.lock.RUnlock()
	}
	return all
}
