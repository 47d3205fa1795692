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

// segmentBytes is the size at which a segment is full. Open reads one segment, and Prune deletes whole ones.
const segmentBytes = 8 << 20

// Store has at most one record for each height. One goroutine, the writer, may call Put and Prune, and all may call
// the other methods.
type Store struct {
	// CheckRoom returns an error if the disk has no room for so many bytes. It is optional, and must be set before the first Put.
	CheckRoom func(bytes int64) error

	dir     directory // without a path, all records are in memory
	maxSize uint32    // segmentBytes, except in tests
	closed  atomic.Bool

	// The writer owns these.
	stale   bool   // a write has failed, or records were removed: the next Put has to open the last segment again
	seed    uint32 // of the last segment's checksums
	version byte   // of the last segment

	// reading is held while a record above smallRecord is read from the disk.
	reading sync.Mutex

	// mu guards the following. The writer never holds it while it waits for the disk, and reads without it what only
	// it changes.
	mu      sync.Mutex
	firsts  []uint64           // the first height of each segment, in ascending order
	offsets []uint32           // of the last segment's records, followed by their end; nil: there is no segment
	file    *os.File           // the last segment
	next    uint64             // the height after the last record; 0: there is none
	cuts    uint64             // counts the removals of records by Put
	cache   []*Record          // the records that were last written or read from the disk, the oldest first
	memory  map[uint64]*Record // all records of a store without a path; otherwise nil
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

func (s *Store) isInMemory() bool { return s.memory != nil }

// Put makes a record the last one: it removes those of the same and of greater heights. The record is durable when Put
// returns. After an error, Put can be called again.
func (s *Store) Put(r *Record) error {
	if s.closed.Load() {
		return fs.ErrClosed
	}
	if r.Height < s.next {
		s.cut(r.Height)
	}

	if !s.isInMemory() {
		if err := s.write(r); err != nil {
			s.stale = true // a part of the record may be in the file
			return fmt.Errorf("storing the results of block %d: %w", r.Height, err)
		}
	}

	s.publish(r)
	return nil
}

// cut hides the records from a height on. The next write removes them from the disk.
func (s *Store) cut(height uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()

	s.next = height
	s.stale = true
	s.cache = nil
	s.cuts++
	maps.DeleteFunc(s.memory, func(h uint64, _ *Record) bool { return h >= height })
}

// write writes and syncs a record after the last one.
func (s *Store) write(r *Record) error {
	// A record of a newer version needs a new segment. If the last one has no records, it may have the name that the
	// new one needs, and reopen removes it.
	if s.stale || r.version > s.version {
		if err := s.reopen(s.next); err != nil {
			return err
		}
	}
	if s.CheckRoom != nil {
		if err := s.CheckRoom(int64(r.Size())); err != nil {
			return err
		}
	}
	if !s.fitsLastSegment(r) {
		if err := s.beginSegment(r.Height, max(r.version, s.version)); err != nil {
			return err
		}
	}

	defer diskwatch.Begin(s.dir.path)()
	if _, err := s.file.WriteAt(frame(r.raw, s.seed), int64(lastOf(s.offsets))); err != nil {
		return err
	}
	if err := s.file.Sync(); err != nil {
		return err
	}
	return diskwatch.CheckOpen(s.file, s.file.Name())
}

// fitsLastSegment reports whether a record can be appended to the last segment.
func (s *Store) fitsLastSegment(r *Record) bool {
	if s.file == nil {
		return false
	}
	if hasRecords := len(s.offsets) > 1; r.Adopted && hasRecords { // History looks only at the first record of each segment
		return false
	}

	isConsecutive := r.Height == s.next // a record is found by its position, so a segment has no gaps
	hasRoom := lastOf(s.offsets) < s.maxSize
	allowsVersion := r.version <= s.version
	return isConsecutive && hasRoom && allowsVersion
}

// publish makes a written record visible to readers.
func (s *Store) publish(r *Record) {
	s.mu.Lock()
	defer s.mu.Unlock()

	s.next = r.Height + 1
	if s.isInMemory() {
		s.memory[r.Height] = r
		return
	}
	s.offsets = append(s.offsets, lastOf(s.offsets)+uint32(r.Size()))
	s.remember(r)
}

// beginSegment ends the last segment, and creates the next one.
func (s *Store) beginSegment(first uint64, version byte) error {
	// Every segment but the last must have an index file, also after a crash. So that file comes first.
	if s.file != nil {
		indexPath := s.dir.file(lastOf(s.firsts), indexSuffix)
		if err := durable.Replace(indexPath, encodeIndex(s.offsets), 0o644); err != nil {
			return err
		}
	}

	path := s.dir.file(first, segmentSuffix)
	seed := rand.Uint32()
	if err := durable.Replace(path, s.dir.head(version, seed), 0o644); err != nil {
		return err
	}
	f, err := diskwatch.OpenFile(path, os.O_WRONLY, 0)
	if err != nil {
		return err
	}

	s.seed = seed
	s.version = version
	firsts := append(slices.Clip(s.firsts), first)
	s.setLast(firsts, []uint32{uint32(segmentHead)}, f)
	return nil
}

// reopen removes the records from the height end on and a torn write, and opens the last segment.
func (s *Store) reopen(end uint64) error {
	defer diskwatch.Begin(s.dir.path)()

	firsts, err := s.removeSegmentsFrom(end)
	if err != nil {
		return err
	}
	if len(firsts) == 0 {
		s.setLast(nil, nil, nil)
		return nil
	}

	// The last segment keeps its valid records below end.
	first := lastOf(firsts)
	segment, err := s.dir.scan(first, func(*Record) {})
	if err != nil {
		return err
	}
	validRecords := uint64(len(segment.offsets) - 1)
	keptRecords := min(validRecords, end-first)
	offsets := segment.offsets[:keptRecords+1]

	f, err := diskwatch.OpenFile(s.dir.file(first, segmentSuffix), os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	truncateErr := f.Truncate(int64(lastOf(offsets)))
	syncErr := f.Sync() // also covers a record that was written just before the process was killed
	if truncateErr != nil || syncErr != nil {
		return errors.Join(truncateErr, syncErr, f.Close())
	}

	s.seed = segment.seed
	s.version = segment.version
	s.setLast(firsts, offsets, f)
	return nil
}

// removeSegmentsFrom deletes the segments that begin at a height or above, and returns the first heights of the others.
func (s *Store) removeSegmentsFrom(height uint64) ([]uint64, error) {
	firsts, err := s.dir.list()
	if err != nil {
		return nil, err
	}

	// The newest goes first, and each removal is synced, so that a crash leaves no gap.
	for len(firsts) > 0 && lastOf(firsts) >= height {
		removeErr := s.dir.remove(lastOf(firsts))
		syncErr := durable.SyncDir(s.dir.path)
		if err := errors.Join(removeErr, syncErr); err != nil {
			return nil, err
		}
		firsts = firsts[:len(firsts)-1]
	}
	return firsts, nil
}

// setLast replaces the list of segments, and the offsets and the file of the last one.
func (s *Store) setLast(firsts []uint64, offsets []uint32, f *os.File) {
	var next uint64
	if len(firsts) > 0 {
		records := uint64(len(offsets) - 1)
		next = lastOf(firsts) + records
	}

	s.mu.Lock()
	old := s.file
	s.firsts = firsts
	s.offsets = offsets
	s.file = f
	s.next = next
	s.stale = false
	s.mu.Unlock()

	if old != nil {
		old.Close() // an error loses nothing, since each record was synced
	}
}

// segmentOf returns the index in firsts of the last segment that begins at a height or below, or -1. The caller must
// hold mu.
func (s *Store) segmentOf(height uint64) int {
	following, _ := slices.BinarySearch(s.firsts, height+1)
	return following - 1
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
	// The segments leave the list first, so that a reader can tell a pruned file from a lost one.
	s.mu.Lock()
	maps.DeleteFunc(s.memory, func(h uint64, _ *Record) bool { return h < below })
	firstKept := max(s.segmentOf(below), 0)
	old := s.firsts[:firstKept]
	s.firsts = s.firsts[firstKept:]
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

func lastOf[T any](list []T) T { return list[len(list)-1] }
