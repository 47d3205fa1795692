package ledger

import (
	"maps"
	"slices"
	"sync"

	"grapevine/block"
)

// storage is the place of a ledger's stores: a directory or a Memory.
type storage interface {
	// list returns the first heights of all spans, in ascending order, and the height that was last given to deleteBodies, or 0. There
	// is at least one span.
	list() (firsts []uint64, base uint64, err error)
	// open opens the store of a span. If it is not the newest one, the ledger will only read from it.
	open(first uint64, newest bool) (store, error)
	// create creates the store of a new span with the given content, and opens it. After a crash, the store is there as a whole
	// or not at all. The newest store must already have the version of the format that allows several spans.
	create(first uint64, l block.Limits, content []write) (store, error)
	// remove deletes the store of a span, which must be closed.
	remove(first uint64) error
	// cuts returns the cuts in a span, in ascending order, and the space that the span takes.
	cuts(first uint64) ([]cut, int64, error)
	// deleteBodies deletes the bodies of all blocks below a height, which must be that of a cut. After a crash, the bodies are
	// deleted if list returns this height.
	deleteBodies(base uint64) error
	// startBackfill creates the storage of a span that is to be backfilled, with the given content.
	startBackfill(first uint64, l block.Limits, content []write) error
	// backfilled returns the storage of the span that is being backfilled, and the height of its first block. The storage is nil if there
	// is none. Only one ledger at a time may use it.
	backfilled() (part storage, first uint64, err error)
	// adoptBackfilled adds the span that was being backfilled to the ledger, as its oldest span. The store must be closed. After a crash, the
	// span is in the ledger as a whole, or is still being backfilled.
	adoptBackfilled(first uint64) error
	// removeBackfilled deletes the span that is being backfilled, whose store must be closed.
	removeBackfilled() error
	// lists returns the files with the transaction IDs of blocks below Base.
	lists() listFiles
	// bytes returns the space that the ledger takes.
	bytes() (int64, error)
	// unlock allows others to open the ledger. It is called last.
	unlock() error
}

// cut is a height below which bodies can be deleted.
type cut struct {
	height uint64
	frees  int64 // space of the bodies between the previous cut and this one
}

// releaseNothing is a release function if there is nothing to release.
func releaseNothing() error { return nil }

// Memory stores a chain in memory. The chain remains when a ledger that uses the Memory is closed.
// So a Memory can be the disk of a simulated peer that crashes and restarts.
type Memory struct {
	mu     sync.Mutex
	stores map[uint64]*memoryStore // guarded by mu; by the first height of the span
	pruned uint64                  // guarded by mu; height given to deleteBodies
	// The span that is being backfilled; nil: none.
	backfill      *Memory // guarded by mu
	backfillFirst uint64  // guarded by mu

	txLists listMemory
}

// NewMemory returns an empty Memory.
func NewMemory() *Memory { return &Memory{} }

// memoryStorage is a Memory as the storage of a ledger.
type memoryStorage struct {
	*Memory
	first uint64 // height of the ledger's first block
}

func (m memoryStorage) list() (firsts []uint64, base uint64, err error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if len(m.stores) == 0 {
		m.stores = map[uint64]*memoryStore{m.first: newMemoryStore()}
	}
	return slices.Sorted(maps.Keys(m.stores)), m.pruned, nil
}

func (m memoryStorage) open(first uint64, _ bool) (store, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.stores[first], nil
}

func (m memoryStorage) create(first uint64, _ block.Limits, content []write) (store, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	s := newMemoryStore()
	m.stores[first] = s
	return s, s.commit(content)
}

func (m memoryStorage) remove(first uint64) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	delete(m.stores, first)
	return nil
}

func (m memoryStorage) cuts(first uint64) (all []cut, size int64, err error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	bodies := map[uint64]int64{} // size by height
	m.stores[first].each(func(key string, value []byte) {
		size += int64(len(key) + len(value))
		if key[0] == prefixBody {
			height, _ := decodeBodyKey([]byte(key))
			bodies[height] += int64(len(value))
		}
	})
	for _, height := range slices.Sorted(maps.Keys(bodies)) {
		all = append(all, cut{height + 1, bodies[height]})
	}
	return all, size, nil
}

func (m memoryStorage) deleteBodies(base uint64) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.pruned = base
	for _, s := range m.stores {
		var deleted []string
		s.each(func(key string, _ []byte) {
			if key[0] == prefixBody {
				if height, _ := decodeBodyKey([]byte(key)); height < base {
					deleted = append(deleted, key)
				}
			}
		})
		s.delete(deleted)
	}
	return nil
}

func (m memoryStorage) startBackfill(first uint64, _ block.Limits, content []write) error {
	s := newMemoryStore()
	m.mu.Lock()
	defer m.mu.Unlock()
	m.backfill, m.backfillFirst = &Memory{stores: map[uint64]*memoryStore{first: s}}, first
	return s.commit(content)
}

func (m memoryStorage) backfilled() (part storage, first uint64, err error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.backfill == nil {
		return nil, 0, nil
	}
	return memoryStorage{m.backfill, m.backfillFirst}, m.backfillFirst, nil
}

func (m memoryStorage) adoptBackfilled(first uint64) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.stores[first] = m.backfill.stores[first]
	m.backfill, m.pruned = nil, min(m.pruned, first)
	return nil
}

func (m memoryStorage) removeBackfilled() error {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.backfill = nil
	return nil
}

func (m memoryStorage) bytes() (total int64, err error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.backfill != nil {
		if total, err = (memoryStorage{Memory: m.backfill}).bytes(); err != nil {
			return total, err
		}
	}
	for _, s := range m.stores {
		s.each(func(key string, value []byte) { total += int64(len(key) + len(value)) })
	}
	return total + m.txLists.bytes(), nil
}

func (m memoryStorage) unlock() error { return releaseNothing() }
