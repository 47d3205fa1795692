package badgerfiles

import (
	"strings"
	"testing"
	"time"

	"github.com/dgraph-io/badger/v4"

	"grapevine/internal/test/testkit"
)

// behindWithCompaction returns the options of a database with five tables in level 0, whose next level is far above its target.
func behindWithCompaction(t *testing.T) badger.Options {
	o := smallTree(t.TempDir()).WithLogger(nil).WithMemTableSize(8 << 20).WithLevelSizeMultiplier(1000).WithNumLevelZeroTables(5)
	var written int64
	write := func(o badger.Options, keys int64) {
		db := testkit.Must(badger.Open(o))
		testkit.NoError(t, writeKeys(db, written, written+keys))
		testkit.NoError(t, db.Close())
		written += keys
	}

	write(o.WithCompactL0OnClose(true).WithBaseLevelSize(1<<20), 5000)   // to level 6
	write(o.WithCompactL0OnClose(true).WithBaseLevelSize(200<<10), 3000) // to level 5
	for range 5 {
		write(o.WithNumCompactors(0), 10)
	}
	return o.WithBaseLevelSize(1 << 10)
}

// firstCompactorLog follows compactor 0, which alone merges level 0 with itself. The other one stays in its first compaction.
type firstCompactorLog struct {
	compactionLog
	isFollowing chan struct{} // closed when the test ends
	afterEach   func(level int)
}

func (l firstCompactorLog) Debugf(format string, args ...any) {
	switch {
	case strings.HasPrefix(format, tableBuilt) && args[0] != 0:
		<-l.isFollowing
	case strings.HasPrefix(format, compactionDone) && args[0] == 0:
		l.afterEach(args[1].(int))
	}
}

// If Badger no longer merges without the guard's help, PreventLevelZeroMerges can go.
func TestLargeGuardPreventsMergesOfLevelZero(t *testing.T) {
	for _, isPrevented := range []bool{false, true} {
		o := behindWithCompaction(t)
		levels, resume, ended := make(chan int), make(chan struct{}), make(chan struct{})
		log := firstCompactorLog{compactionLog{t: t}, ended, func(level int) {
			select {
			case levels <- level:
				<-resume
			case <-ended:
			}
		}}
		guard := NewGuard(log, func() error { return nil })
		db := testkit.Must(badger.Open(o.WithLogger(guard)))
		guard.Attach(db)

		<-levels
		for _, each := range *guard.tree.levels[0].tables {
			each.CreatedAt = time.Now().Add(-time.Hour)
		}
		if isPrevented {
			guard.PreventLevelZeroMerges()
		}
		close(resume)

		if isMerged := <-levels == 0; isMerged == isPrevented {
			t.Errorf("prevented: %v, merged: %v", isPrevented, isMerged)
		}
		close(ended)
		testkit.NoError(t, db.Close())
	}
}
