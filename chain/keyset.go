package chain

import (
	"slices"

	"grapevine/block"
)

// KeySet is an immutable set of keys. The zero value is the empty set.
//
// It is a hash table whose hash is the first byte of a key. With genesis.MaxWriters keys a bucket has about 40, so that a lookup takes
// six comparisons. A chain keeps the rules of all heights in memory. So a set shares all buckets that a change leaves alone with its
// predecessor, and a change of one key takes 8 KiB instead of a copy of the list.
type KeySet struct {
	buckets *keyBuckets // nil: the set is empty
}

// keyBuckets has the keys with each first byte, in ascending order.
type keyBuckets [256][]block.PublicKey

// NewKeySet returns the set with the given keys.
func NewKeySet(keys ...block.PublicKey) KeySet {
	if len(keys) == 0 {
		return KeySet{}
	}
	s := KeySet{new(keyBuckets)}
	for _, key := range slices.Compact(slices.SortedFunc(slices.Values(keys), compareKeys)) {
		s.buckets[key[0]] = append(s.buckets[key[0]], key)
	}
	return s
}

// Has reports whether the set has a key.
func (s KeySet) Has(key block.PublicKey) bool {
	return s.buckets != nil && contains(s.buckets[key[0]], key)
}

// Len returns the number of keys.
func (s KeySet) Len() (n int) {
	if s.buckets != nil {
		for _, bucket := range s.buckets {
			n += len(bucket)
		}
	}
	return n
}

// Keys returns a copy of the keys, in ascending order.
func (s KeySet) Keys() []block.PublicKey {
	if s.buckets == nil {
		return nil
	}
	return slices.Concat(s.buckets[:]...)
}

// shallowCopy returns a set whose buckets can be replaced without an effect on s.
func (s KeySet) shallowCopy() KeySet {
	c := KeySet{new(keyBuckets)}
	if s.buckets != nil {
		*c.buckets = *s.buckets
	}
	return c
}
