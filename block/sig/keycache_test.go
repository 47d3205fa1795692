package sig

import (
	"encoding/binary"
	"slices"
	"testing"

	"grapevine/block"
)

// cacheNextKey caches the next valid key after a counter.
func cacheNextKey(counter *uint64) *cachedKey {
	for {
		*counter++
		var key block.PublicKey
		binary.BigEndian.PutUint64(key[:], *counter)
		if k := decompressKey(key); k != nil {
			return k
		}
	}
}

// Ten thousand keys that sign often stay in the cache, although more keys sign once than it has room for.
func TestKeysThatSignOftenStayInTheCache(t *testing.T) {
	const regulars, rounds = 10_000, 4
	clear(keyCache[:])
	var counter uint64
	cached := make([]*cachedKey, regulars)
	for i := range cached {
		cached[i] = cacheNextKey(&counter)
	}

	for range rounds {
		cached = slices.DeleteFunc(cached, func(k *cachedKey) bool { return decompressKey(k.key) != k })
		for range regulars {
			cacheNextKey(&counter)
		}
	}
	if len(cached) < regulars*8/10 { // an eighth of them are in sets that they fill
		t.Errorf("%d of %d keys have stayed, want 80 %%", len(cached), regulars)
	}
}

func TestInvalidKeysAreNotDecompressed(t *testing.T) {
	for _, s := range smallOrder {
		if decompressKey(block.PublicKey(unhex(t, s))) != nil {
			t.Errorf("the key %s of small order is accepted", s)
		}
	}
	if decompressKey(block.PublicKey{2}) != nil {
		t.Error("a key that is no point is accepted")
	}
}
