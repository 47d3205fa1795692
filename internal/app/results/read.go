package results

import "slices"

const (
	// cacheBytes and cacheRecords limit the recently used records in memory, for the clients that wait for the last
	// blocks (guesses).
	cacheBytes   = 4 << 20
	cacheRecords = 64
	// smallRecord is the size up to which a record takes about as much memory as the request for it.
	smallRecord = 64 << 10
)

// reader reads the record for a height between two offsets of a segment.
type reader func(first, height uint64, from, to uint32) (*Record, error)

// Get returns the record for a height, or nil if there is none. A caller that keeps the record while it waits for
// anything must have reserved its Size.
func (s *Store) Get(height uint64) (*Record, error) {
	inMemory, size, err := s.peek(height)
	if inMemory != nil || size == 0 {
		return inMemory, err
	}

	// Large records are read one at a time, so that the memory of reads does not grow with the number of callers.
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
	measure := func(_, _ uint64, from, to uint32) (*Record, error) {
		size = int(min(to-from, maxRecord)) // an index file has no checksum, so its offsets may be wrong
		return nil, nil
	}

	r, err = s.get(height, measure)
	if r != nil {
		size = r.Size()
	}
	return r, size, err
}

// get returns the record for a height from memory, or else what readAt makes of its place on the disk.
func (s *Store) get(height uint64, readAt reader) (*Record, error) {
	for {
		s.mu.Lock()
		cutsBefore := s.cuts
		inMemory, read := s.find(height, readAt)
		s.mu.Unlock()
		if read == nil {
			return inMemory, nil
		}

		// The disk is read without the lock, so the writer may replace or prune the record meanwhile.
		r, err := read()
		isWhole := r != nil && r.raw != nil // readHead returns only a part, which must not enter the cache

		s.mu.Lock()
		mayBeReplaced := s.cuts != cutsBefore
		isPruned := s.segmentOf(height) < 0
		if isWhole && !mayBeReplaced {
			s.remember(r)
		}
		s.mu.Unlock()

		if isPruned {
			return nil, nil
		}
		if !mayBeReplaced {
			return r, err
		}
	}
}

// find returns the record for a height if it is in memory, or a function that reads it, or neither. The caller must
// hold mu, which that function does not need.
func (s *Store) find(height uint64, readAt reader) (_ *Record, read func() (*Record, error)) {
	if s.isInMemory() {
		return s.memory[height], nil
	}
	if height >= s.next {
		return nil, nil
	}
	for _, r := range slices.Backward(s.cache) {
		if r.Height == height {
			return r, nil
		}
	}

	segment := s.segmentOf(height)
	if segment < 0 {
		return nil, nil
	}
	first := s.firsts[segment]

	// The offsets of the last segment are in memory, and those of the others in their index files.
	if segment == len(s.firsts)-1 {
		from := s.offsets[height-first]
		to := s.offsets[height-first+1]
		return nil, func() (*Record, error) { return readAt(first, height, from, to) }
	}
	return nil, func() (*Record, error) {
		from, to, err := s.dir.locate(first, height)
		if err != nil {
			return nil, err
		}
		if from == to { // the height is in a gap between two segments
			return nil, nil
		}
		return readAt(first, height, from, to)
	}
}

// remember adds a record to the cache, and drops the oldest ones that exceed its limits. The new record stays however
// large it is, and does not count towards cacheBytes. The caller must hold mu.
func (s *Store) remember(r *Record) {
	count := 1 // the new record
	size := 0
	for i, older := range slices.Backward(s.cache) {
		count++
		size += older.Size()
		if count > cacheRecords || size > cacheBytes {
			s.cache = slices.Delete(s.cache, 0, i+1)
			break
		}
	}

	s.cache = append(s.cache, r)
}
