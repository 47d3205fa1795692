package gateway

import (
	"bytes"
	"context"
	"errors"
	"io/fs"
	"maps"
	"os"
	"slices"
	"sync"

	"grapevine/durable"
)

// The limits of an index.
const (
	// flushEntries limits the entries in memory, to about 8 MB and those of one block. With flushBlocks it also limits what a start after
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

// index finds payloads by their hashes. It has the newest entries in memory, and the others in sorted files, the runs. Runs of similar
// size are merged, so a search reads few. One goroutine may change the index, and all may call find, position and await.
type index struct {
	dir          string // "": all entries are in memory
	flushEntries int    // the constant, except in tests
	flushed      uint64 // the height of the last run
	prunedBelow  uint64

	mu      sync.RWMutex // guards the following against the writer
	runs    []run        // the oldest first
	recent  map[key]entry
	at      position
	changed chan struct{} // closed and replaced when at changes
}

func openIndex(dir string) (x *index, err error) {
	x = &index{dir: dir, flushEntries: flushEntries, recent: map[key]entry{}, changed: make(chan struct{})}
	if dir == "" {
		return x, nil
	}
	if err = durable.MkdirAll(dir, 0o755); err == nil {
		x.runs, err = listRuns(dir)
	}
	if len(x.runs) > 0 {
		x.at = x.runs[len(x.runs)-1].at
		x.flushed = x.at.height
	}
	return x, err
}

func (x *index) position() position {
	x.mu.RLock()
	defer x.mu.RUnlock()
	return x.at
}

// await reports whether the index reaches a height before ctx is done.
func (x *index) await(ctx context.Context, height uint64) bool {
	for {
		x.mu.RLock()
		at, changed := x.at, x.changed
		x.mu.RUnlock()
		if at.height >= height {
			return true
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return false
		}
	}
}

// find returns the execution that counts among those from a height on.
func (x *index) find(k key, from uint64) (best entry, found bool, err error) {
	x.mu.RLock()
	defer x.mu.RUnlock()
	consider := func(e entry, ok bool) {
		if ok && e.height >= from {
			if found {
				e = counting(best, e)
			}
			best, found = e, true
		}
	}
	for _, r := range x.runs {
		e, ok, err := r.find(k)
		if err != nil {
			return best, false, err
		}
		consider(e, ok)
	}
	e, ok := x.recent[k]
	consider(e, ok)
	return best, found, nil
}

// add adds the entries of the next block.
func (x *index) add(entries []entry, at position) error {
	if len(x.recent) >= x.flushEntries || x.at.height-x.flushed >= flushBlocks {
		if err := x.flush(); err != nil {
			return err
		}
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	for _, e := range entries {
		if earlier, ok := x.recent[e.key]; ok && earlier.height >= x.prunedBelow {
			e = counting(earlier, e)
		}
		x.recent[e.key] = e
	}
	close(x.changed)
	x.at, x.changed = at, make(chan struct{})
	return nil
}

// flush moves the entries in memory into a run.
func (x *index) flush() error {
	if x.dir == "" || x.at.height == x.flushed {
		return nil
	}
	sorted := slices.SortedFunc(maps.Values(x.recent), func(a, b entry) int { return bytes.Compare(a.key[:], b.key[:]) })
	r, err := writeRun(x.dir, x.at, func(put func(entry)) error {
		for _, e := range sorted {
			put(e)
		}
		return nil
	})
	if err != nil {
		return err
	}
	x.mu.Lock()
	x.runs, x.recent, x.flushed = append(x.runs, r), map[key]entry{}, x.at.height
	x.mu.Unlock()
	for n := len(x.runs); n >= 2 && x.runs[n-2].count <= 2*x.runs[n-1].count && x.runs[n-2].count+x.runs[n-1].count <= maxRunEntries; n-- {
		// The merged run replaces the file of the later one. If a crash leaves the earlier one too, searches have the same answers.
		merged, err := mergeRuns(x.dir, x.runs[n-2], x.runs[n-1], x.prunedBelow)
		if err == nil {
			x.mu.Lock()
			x.runs[n-1] = merged
			x.mu.Unlock()
			err = x.remove(n - 2)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// remove deletes a run.
func (x *index) remove(i int) error {
	x.mu.Lock()
	defer x.mu.Unlock()
	if err := os.Remove(x.runs[i].path); err != nil && !errors.Is(err, fs.ErrNotExist) {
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
	maps.DeleteFunc(x.recent, func(_ key, e entry) bool { return e.height < below })
	x.mu.Unlock()
	for len(x.runs) > 1 && x.runs[0].at.height < below {
		if err := x.remove(0); err != nil {
			return err
		}
	}
	x.prunedBelow = below
	return nil
}

// reset empties the index. It deletes the newest run first, so that a crash leaves no gap.
func (x *index) reset() error {
	for len(x.runs) > 0 {
		if err := errors.Join(x.remove(len(x.runs)-1), durable.SyncDir(x.dir)); err != nil {
			return err
		}
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	x.recent, x.at, x.flushed, x.prunedBelow = map[key]entry{}, position{}, 0, 0
	return nil
}
