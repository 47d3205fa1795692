package results

// History finds the height from which a store has no gap. It reads the disk only when the segments have changed. The zero value
// is ready for use with one store.
type History struct {
	examined segmentsKey
	first    uint64
}

// segmentsKey identifies a list of segments. Only a new segment can follow a gap.
type segmentsKey struct{ oldest, newest, cuts uint64 }

// First returns the first height with results after the last gap, or 0 if the store has no files.
func (h *History) First(s *Store) (uint64, error) {
	s.mu.Lock()
	firsts, cuts := s.firsts, s.cuts
	s.mu.Unlock()
	if len(firsts) == 0 {
		return 0, nil
	}

	current := segmentsKey{firsts[0], lastOf(firsts), cuts}
	if h.first > 0 && h.examined == current {
		return h.first, nil
	}

	i := len(firsts) - 1
	for ; i > 0; i-- {
		from, to, err := s.dir.locate(firsts[i-1], firsts[i]-1)
		if err != nil {
			return 0, err
		}
		if followsGap := from == to; followsGap {
			break
		}

		first, err := s.Get(firsts[i])
		if first == nil { // it is still being written, and the next call examines it
			return h.first, err
		}
		if first.Adopted { // a gap of one block
			break
		}
	}

	// The first record is that of an adopted state, which has no results, unless earlier segments were pruned.
	h.examined = current
	h.first = firsts[i] + 1
	return h.first, nil
}
