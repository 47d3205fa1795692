package local

import (
	"crypto/sha256"
	"fmt"

	"grapevine/block/sig"
)

// WriterKeys returns the keys of the first writers in the genesis, at most count of them. The first one is in the file KeyPath. The
// others are derived from it, so that thousands need no files.
func (n *Network) WriterKeys(count int) ([]sig.Key, error) {
	if n.Writers == 0 {
		return nil, nil
	}
	first, err := sig.LoadOrCreateKey(n.KeyPath())
	if err != nil {
		return nil, err
	}
	keys := []sig.Key{first}
	for i := 1; i < min(count, n.Writers); i++ {
		keys = append(keys, sig.NewKey(sha256.Sum256(fmt.Appendf(nil, "grapevine testnet writer %d %x", i, first.Seed()))))
	}
	return keys, nil
}
