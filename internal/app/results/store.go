package results

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"math/rand/v2"
	"os"
	"slices"
	"sync"
	"sync/atomic"

	"grapevine/block"
	"grapevine/durable"
	"grapevine/internal/files/diskwatch"
)

const (
	// segmentBytes is the size at which a segment is full. Open reads one segment, and Prune deletes whole ones.
	segmentBytes = 8 << 20
	// cacheBytes and cacheRecords limit the recently used records in memory, for the clients that wait for the last blocks (guesses).
	cacheBytes   = 4 << 20
	cacheRecords = 64
	// smallRecord is the size up to which a record takes about as much memory as the request for it.
	smallRecord = 64 << 10
)

// Store has at most one record for each height. One goroutine may call Put and Prune, and all may call the other methods.
type Store struct {
	dir     directory // without a path, all records are in memory
	maxSize uint32    // segmentBytes, except in tests
	closed  atomic.Bool
	// stale means that a write has failed, or that records were removed: the next Put has to open the last segment again.
	stale bool
	// Of the last segment:
	seed    uint32
	version byte

	// reading is held while a record above smallRecord is read from the disk.
	reading sync.Mutex

	// mu guards the following against the writer, which never holds it while it waits for the disk.
	mu      sync.Mutex
	firsts  []uint64 // of the segments, in ascending order
	offsets []uint32 // of the last segment, as in layout; nil: there is no segment
	file    *os.File // the last segment
	next    uint64   // the height after the last record; 0: there is none
	cuts    uint64   // counts the removals of records by Put
	cache   []*Record
	memory  map[uint64]*Record
}

// Open opens the store in a directory, or creates it. If the path is empty, the store is in memory.
func Open(path string, network block.ID) (*Store, error) {
	s := &Store{dir: directory{path, network}, maxSize: segmentBytes}
	if path == "" {
		s.memory = map[uint64]*Record{}
		return s, nil
	}
	err := durable.MkdirAll(path, 0o755)
	if err == nil {
		err = s.reopen(block.MaxHeight)
	}
	if err != nil {
		return nil, fmt.Errorf("opening the application's results: %w", err)
	}
	return s, nil
}

// reopen removes the records from a height on and a torn write, and opens the last segment. It removes the newest records first, so that
// a crash leaves no gap.
func (s *Store) reopen(end uint64) error {
	defer diskwatch.Begin(s.dir.path)()
	firsts, err := s.dir.list()
	for ; err == nil && len(firsts) > 0 && firsts[len(firsts)-1] >= end; firsts = firsts[:len(firsts)-1] {
		err = errors.Join(s.dir.remove(firsts[len(firsts)-1]), durable.SyncDir(s.dir.path))
	}
	if err != nil {
		return err
	}
	if len(firsts) == 0 {
		s.setLast(nil, nil, nil)
		return nil
	}
	first := firsts[len(firsts)-1]
	l, err := s.dir.scan(first, func(*Record) {})
	if err != nil {
		return err
	}
	offsets := l.offsets[:min(uint64(len(l.offsets)-1), end-first)+1]
	f, err := os.OpenFile(s.dir.file(first, segmentSuffix), os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	// The sync also covers a record that was written just before the process was killed.
	if err := errors.Join(f.Truncate(int64(offsets[len(offsets)-1])), f.Sync()); err != nil {
		return errors.Join(err, f.Close())
	}
	s.seed, s.version = l.seed, l.version
	s.setLast(firsts, offsets, f)
	return nil
}

// setLast replaces the list of segments and the last one.
func (s *Store) setLast(firsts []uint64, offsets []uint32, f *os.File) {
	s.mu.Lock()
	old := s.file
	s.firsts, s.offsets, s.file, s.next, s.stale = firsts, offsets, f, 0, false
	if len(firsts) > 0 {
		s.next = firsts[len(firsts)-1] + uint64(len(offsets)-1)
	}
	s.mu.Unlock()
	if old != nil {
		old.Close() // all that counts is synced
	}
}

// Put makes a record the last one: it removes those of the same and of greater heights. The record is durable when Put returns. After
// an error, Put can be called again.
func (s *Store) Put(r *Record) error {
	if s.closed.Load() {
		return fs.ErrClosed
	}
	if r.Height < s.next {
		s.cut(r.Height)
	}
	if s.memory == nil {
		if err := s.write(r); err != nil {
			s.stale = true
			return fmt.Errorf("storing the results of block %d: %w", r.Height, err)
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.next = r.Height + 1
	if s.memory != nil {
		s.memory[r.Height] = r
		return nil
	}
	s.offsets = append(s.offsets, s.offsets[len(s.offsets)-1]+uint32(r.Size()))
	s.remember(r)
	return nil
}

// cut hides the records from a height on. The next write removes them from the disk.
func (s *Store) cut(height uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.next, s.stale, s.cache = height, true, nil
	s.cuts++
	maps.DeleteFunc(s.memory, func(h uint64, _ *Record) bool { return h >= height })
}

// write writes and syncs a record after the last one.
func (s *Store) write(r *Record) error {
	if s.stale || r.version > s.version { // reopen removes a last segment without records, whose name the next one needs
		if err := s.reopen(s.next); err != nil {
			return err
		}
	}
	if s.file == nil || r.Height != s.next || s.offsets[len(s.offsets)-1] >= s.maxSize || r.version > s.version {
		if err := s.beginSegment(r.Height, max(r.version, s.version)); err != nil {
			return err
		}
	}
	defer diskwatch.Begin(s.dir.path)()
	if _, err := s.file.WriteAt(frame(r.raw, s.seed), int64(s.offsets[len(s.offsets)-1])); err != nil {
		return err
	}
	return s.file.Sync()
}

// beginSegment writes the index file of the last segment, and creates the next one.
func (s *Store) beginSegment(first uint64, version byte) error {
	if s.file != nil {
		if err := durable.Replace(s.dir.file(s.firsts[len(s.firsts)-1], indexSuffix), encodeIndex(s.offsets), 0o644); err != nil {
			return err
		}
	}
	path, seed := s.dir.file(first, segmentSuffix), rand.Uint32()
	if err := durable.Replace(path, s.dir.head(version, seed), 0o644); err != nil {
		return err
	}
	f, err := os.OpenFile(path, os.O_WRONLY, 0)
	if err == nil {
		s.seed, s.version = seed, version
		s.setLast(append(slices.Clip(s.firsts), first), []uint32{uint32(segmentHead)}, f)
	}
	return err
}

// remember adds a record to the cache. The caller must hold mu.
func (s *Store) remember(r *Record) {
	s.cache = append(s.cache, r)
	size := 0
	for i := len(s.cache) - 2; i >= 0; i-- {
		if size += s.cache[i].Size(); size > cacheBytes || len(s.cache)-i > cacheRecords {
			s.cache = slices.Delete(s.cache, 0, i+1)
			return
		}
	}
}

// Get returns the record for a height, or nil if there is none. Large records are read one at a time, so the memory of reads does not
// grow with the number of callers. A caller that keeps the record while it waits for anything must have reserved its Size.
func (s *Store) Get(height uint64) (*Record, error) {
	r, size, err := s.peek(height)
	if r != nil || size == 0 {
		return r, err
	}
	if size > smallRecord {
		s.reading.Lock()
		defer s.reading.Unlock()
	}
	return s.get(height, s.dir.read) // from the cache, if the previous caller has read the same record
}

// Size returns the size of the record for a height without reading it, or 0 if there is none.
func (s *Store) Size(height uint64) (int, error) {
	_, size, err := s.peek(height)
	return size, err
}

// peek returns the size of the record for a height, and the record if it is in memory.
func (s *Store) peek(height uint64) (r *Record, size int, err error) {
	r, err = s.get(height, func(_, _ uint64, from, to uint32) (*Record, error) {
		size = int(min(to-from, maxRecord))
		return nil, nil
	})
	if r != nil {
		size = r.Size()
	}
	return r, size, err
}

func (s *Store) get(height uint64, readAt reader) (*Record, error) {
	for {
		s.mu.Lock()
		cuts := s.cuts
		r, read := s.find(height, readAt)
		s.mu.Unlock()
		if read == nil {
			return r, nil
		}
		r, err := read()
		s.mu.Lock()
		isValid, isPruned := s.cuts == cuts, len(s.firsts) == 0 || height < s.firsts[0]
		if isValid && r != nil && r.raw != nil {
			s.remember(r)
		}
		s.mu.Unlock()
		switch {
		case isPruned:
			return nil, nil
		case isValid:
			return r, err
		}
	}
}

// find returns the record for a height if it is in memory, or a function that reads it, or neither. The caller must hold mu.
func (s *Store) find(height uint64, readAt reader) (_ *Record, read func() (*Record, error)) {
	if height >= s.next || s.memory != nil {
		return s.memory[height], nil
	}
	for _, r := range slices.Backward(s.cache) {
		if r.Height == height {
			return r, nil
		}
	}
	i, _ := slices.BinarySearch(s.firsts, height+1)
	if i == 0 {
		return nil, nil
	}
	first := s.firsts[i-1]
	if i == len(s.firsts) {
		from, to := s.offsets[height-first], s.offsets[height-first+1]
		return nil, func() (*Record, error) { return readAt(first, height, from, to) }
	}
	return nil, func() (*Record, error) {
		from, to, err := s.dir.locate(first, height)
		if err != nil || from == to {
			return nil, err
		}
		return readAt(first, height, from, to)
	}
}

// Next returns the height after the last record, or 0 if there is none.
func (s *Store) Next() uint64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.next
}

// Cuts returns how often Put has removed records. What was derived from records is outdated when this number changes.
func (s *Store) Cuts() uint64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.cuts
}

// Prune deletes the segments whose records are all below a height. The last segment remains.
func (s *Store) Prune(below uint64) error {
	s.mu.Lock()
	maps.DeleteFunc(s.memory, func(h uint64, _ *Record) bool { return h < below })
	kept, _ := slices.BinarySearch(s.firsts, below+1)
	kept = max(kept-1, 0)
	old := s.firsts[:kept]
	s.firsts = s.firsts[kept:]
	s.mu.Unlock()
	for _, first := range old {
		if err := s.dir.remove(first); err != nil {
			return fmt.Errorf("deleting old results: %w", err)
		}
	}
	return nil
}

// Close closes the store. Put fails from then on.
func (s *Store) Close() error {
	s.closed.Store(true)
	s.mu.Lock()
	f := s.file
	s.mu.Unlock()
	if f == nil {
		return nil
	}
	return f.Close()
}
