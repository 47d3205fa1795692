package fresh

// PoolSize returns the size in bytes of a block's transaction if the pool has this transaction, and otherwise zero.
// Index is the index of the transaction in the block. A nil PoolSize stands for an empty pool.
type PoolSize func(index uint32) int

// txSet is the set of a block's transactions that this peer has.
type txSet struct {
	count          int      // number of the block's transactions
	has            []uint64 // one bit for each index, set if the set has the transaction; nil if none is missing
	missingCount   int
	bytes          int      // total size of the transactions in the set
	missingIndexes []uint32 // cached result of missing; nil: not computed
}

// fromPool returns the set of a block's transactions that are in the pool.
func fromPool(count int, poolSize PoolSize) txSet {
	s := txSet{count: count, has: make([]uint64, (count+63)/64), missingCount: count}
	if poolSize == nil {
		return s
	}
	for i := range uint32(count) {
		if size := poolSize(i); size > 0 {
			s.add(i, size)
		}
	}
	return s
}

// contains reports whether the set contains the transaction at an index.
func (s *txSet) contains(i uint32) bool {
	return s.missingCount == 0 || (int(i) < s.count && s.has[i/64]>>(i%64)&1 != 0)
}

// add adds the transaction at an index, and reports whether it was missing.
func (s *txSet) add(i uint32, size int) bool {
	if int(i) >= s.count || s.contains(i) {
		return false
	}
	s.has[i/64] |= 1 << (i % 64)
	s.missingCount--
	s.bytes += size
	s.missingIndexes = nil
	return true
}

// missing returns the indexes of the missing transactions, ascending. The slice is shared by all requests and must
// not be changed.
func (s *txSet) missing() []uint32 {
	if s.missingIndexes == nil {
		s.missingIndexes = make([]uint32, 0, s.missingCount)
		for i := range uint32(s.count) {
			if !s.contains(i) {
				s.missingIndexes = append(s.missingIndexes, i)
			}
		}
	}
	return s.missingIndexes
}
