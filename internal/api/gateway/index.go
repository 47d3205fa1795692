package gateway

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"slices"
	"sync"
	"sync/atomic"

	"grapevine/durable"
	"grapevine/internal/files/diskwatch"
)

// The limits of an index.
const (
	// flushEntries limits the entries in memory, to about 10 MB and those of one block. With flushBlocks it also limits what a start after
	// a crash has to index again.
	flushEntries = 1 << 16
	flushBlocks  = 10_000
	// maxRunEntries limits a file to 128 MiB, and so the time of a merge, and the space of pruned entries.
	maxRunEntries = 1 << 22
)

// key is the first half of a payload's hash.
type key [16]byte

func keyOf(sum hash) key { return key(sum[:]) }

// entry is an execution of a payload.
type entry struct {
	key       key
	height    uint64
	index     int // in the block
	succeeded bool
}

// compare is the order of a run: by key, the failures before the successes, and then as in the chain.
func compare(a, b entry) int {
	return cmp.Or(bytes.Compare(a.key[:], b.key[:]), cmp.Compare(a.success(), b.success()), cmp.Compare(a.height, b.height), cmp.Compare(a.index, b.index))
}

// success is 1 for a success, and otherwise 0.
func (e entry) success() uint32 {
	if e.succeeded {
		return 1
	}
	return 0
}

// counting returns which of two executions of a payload a client is told. A duplicate usually fails because the earlier one had its
// effect, even if that has failed too and only cost a fee. So a later execution counts only if it succeeds.
func counting(earlier, later entry) entry {
	if later.succeeded {
		return later
	}
	return earlier
}

// position says how far an index is.
type position struct {
	height uint64 // of the last block that it has seen
	gap    uint64 // the highest block that it lacks, since the block or its results were missing
	digest hash   // of the record at height
}

// index finds payloads by their hashes. It has every execution, since pruning changes which one counts.
// The newest entries are in memory, and the others in sorted files, the runs. Runs of similar
// size are merged, so a search reads few. One goroutine may change the index, and all may call find, position and await.
type index struct {
	checkRoom func(bytes int64) error // see Config.CheckRoom

	dir          string // "": all entries are in memory
	flushEntries int    // the constant, except in tests
	flushed      uint64 // the height of the last run
	prunedBelow  uint64
	unflushed    int                   // the number of entries that were added since
	damage       atomic.Pointer[error] // why the index needs a reset, or nil

	mu      sync.RWMutex // guards the following against the writer
	runs    []run        // the oldest first
	recent  map[key][]entry
	at      position
	changed chan struct{} // closed and replaced when at changes
}

// openIndex opens the index of a ledger that begins at base. One that is damaged or cannot be read is empty, and asks for a reset.
func openIndex(dir string, base uint64) *index {
	x := &index{dir: dir, flushEntries: flushEntries, recent: map[key][]entry{}, changed: make(chan struct{})}
	if dir == "" {
		return x
	}
	err := durable.MkdirAll(dir, 0o755)
	if err == nil {
		err = removeFiles(dir, durable.Unfinished)
	}
	if err == nil {
		x.runs, err = listRuns(dir, base)
	}
	if err != nil {
		x.damage.Store(&err)
	}
	if len(x.runs) > 0 {
		x.at = x.runs[len(x.runs)-1].at
		x.flushed = x.at.height
	}
	return x
}

// noteDamage reports whether an error is that of a damaged file, and then asks for a reset.
func (x *index) noteDamage(err error) bool {
	if !errors.Is(err, errDamaged) {
		return false
	}
	x.damage.Store(&err)
	return true
}

func (x *index) position() position {
	x.mu.RLock()
	defer x.mu.RUnlock()
	return x.at
}

// await waits until the index reaches a height, or ctx is done.
func (x *index) await(ctx context.Context, height uint64) {
	for {
		x.mu.RLock()
		at, changed := x.at, x.changed
		x.mu.RUnlock()
		if at.height >= height {
			return
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return
		}
	}
}

// find returns the execution that counts among those from a height on. It fails unless the index has reached the height to.
func (x *index) find(k key, from, to uint64) (best entry, found bool, err error) {
	x.mu.RLock()
	defer x.mu.RUnlock()
	if to >= from && x.at.height < to {
		return best, false, fmt.Errorf("the gateway has indexed the blocks up to height %d of %d: ask again later, or ask another peer", x.at.height, to)
	}
	consider := func(e entry) {
		if e.key == k && e.height >= from {
			if found {
				e = counting(best, e)
			}
			best, found = e, true
		}
	}
	for _, r := range x.runs {
		if err := r.candidates(k, from, consider); err != nil {
			if x.noteDamage(err) {
				err = fmt.Errorf("%w: the gateway builds its index again, so ask again later", err)
			}
			return best, false, err
		}
	}
	for _, e := range x.recent[k] {
		consider(e)
	}
	return best, found, nil
}

// add adds the entries of the next block.
func (x *index) add(entries []entry, at position) error {
	if x.unflushed >= x.flushEntries || x.at.height-x.flushed >= flushBlocks {
		if err := x.flush(); err != nil {
			return err
		}
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	for _, e := range entries {
		x.recent[e.key] = append(x.recent[e.key], e)
	}
	x.unflushed += len(entries)
	close(x.changed)
	x.at, x.changed = at, make(chan struct{})
	return nil
}

// checkRoomFor returns an error if the disk has no room for a run with so many entries.
func (x *index) checkRoomFor(entries int) error {
	if x.checkRoom == nil {
		return nil
	}
	return x.checkRoom(int64(headSize + entries*entrySize))
}

// flush moves the entries in memory into a run.
func (x *index) flush() error {
	if x.dir == "" || x.at.height == x.flushed {
		return nil
	}
	if err := x.checkRoomFor(x.unflushed); err != nil {
		return err
	}
	if err := durable.MkdirAll(x.dir, 0o755); err != nil {
		return err
	}
	sorted := slices.Concat(slices.Collect(maps.Values(x.recent))...)
	slices.SortFunc(sorted, compare)
	r, err := writeRun(x.dir, x.flushed+1, x.at, func(put func(entry)) error {
		for _, e := range sorted {
			put(e)
		}
		return nil
	})
	if err != nil {
		return err
	}
	x.mu.Lock()
	x.runs, x.recent, x.flushed, x.unflushed = append(x.runs, r), map[key][]entry{}, x.at.height, 0
	x.mu.Unlock()
	for n := len(x.runs); n >= 2 && x.runs[n-2].count <= 2*x.runs[n-1].count && x.runs[n-2].count+x.runs[n-1].count <= maxRunEntries; n-- {
		if x.checkRoomFor(x.runs[n-2].count+x.runs[n-1].count) != nil {
			return nil // without the merge, searches only read one more file
		}

		// The merged run replaces the file of the later one. If a crash leaves the earlier one too, searches have the same answers.
		merged, err := mergeRuns(x.dir, x.runs[n-2], x.runs[n-1], x.prunedBelow)
		if err == nil {
			x.mu.Lock()
			x.runs[n-1] = merged
			x.mu.Unlock()
			err = x.remove(n - 2)
		}
		if err != nil {
			x.noteDamage(err)
			return err
		}
	}
	return nil
}

// remove deletes a run.
func (x *index) remove(i int) error {
	x.mu.Lock()
	defer x.mu.Unlock()
	if err := diskwatch.Remove(x.runs[i].path); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	x.runs = slices.Delete(x.runs, i, i+1)
	return nil
}

// prune deletes the runs that have only entries below a height. Merges drop the other such entries.
func (x *index) prune(below uint64) error {
	if below <= x.prunedBelow {
		return nil
	}
	x.mu.Lock()
	x.at.gap = max(x.at.gap, below-1)
	for k, list := range x.recent {
		if x.recent[k] = slices.DeleteFunc(list, func(e entry) bool { return e.height < below }); len(x.recent[k]) == 0 {
			delete(x.recent, k)
		}
	}
	x.mu.Unlock()
	for len(x.runs) > 1 && x.runs[0].at.height < below {
		if err := x.remove(0); err != nil {
			return err
		}
	}
	x.prunedBelow = below
	return nil
}

// reset empties the index. No search sees a part of it.
func (x *index) reset() error {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.dir != "" {
		if err := cmp.Or(durable.MkdirAll(x.dir, 0o755), removeFiles(x.dir, runSuffix), durable.SyncDir(x.dir)); err != nil {
			return err
		}
	}
	x.runs, x.recent, x.at, x.flushed, x.unflushed, x.prunedBelow = nil, map[key][]entry{}, position{}, 0, 0, 0
	x.damage.Store(nil)
	return nil
}
