package ledger

import (
	"encoding/binary"
	"sync"

	"grapevine/block"
)

const (
	// firstFilterTxs and maxFilterTxs are the numbers of transactions for which the first and the largest part of a txFilter have
	// room. Each part has four times the room of the one before it, so that a network without load needs little memory.
	firstFilterTxs = 1 << 12
	maxFilterTxs   = 1 << 20
	// maxFilterParts bounds the memory to 32 MiB. The filter then has at least 7 million transactions, or those of the last 11 minutes
	// if there are 10,000 a second.
	maxFilterParts = 8
	// filterBitsPerTx and filterProbes give one false positive for 10,000 look-ups in a full part. A false positive costs a read of Badger.
	filterBitsPerTx = 32
	filterProbes    = 7
)

// txFilter answers most look-ups of transactions that are not in the chain, without a read of the database. It is a sequence of
// Bloom filters, each for the transactions of consecutive blocks. The bits of a transaction are all in one cache line (Putze et al.,
// "Cache-, Hash- and Space-Efficient Bloom Filters", 2007).
type txFilter struct {
	mu    sync.RWMutex
	parts []filterPart // guarded by mu; oldest first, never empty after reset
}

type filterPart struct {
	first uint64 // height of the first block; the part ends where the next one begins
	count int    // number of transactions
	room  int    // maximum count, unless a single block has more transactions
	lines [][8]uint64
}

func newFilterPart(first uint64, room int) filterPart {
	return filterPart{first: first, room: room, lines: make([][8]uint64, room*filterBitsPerTx/512)}
}

// reset removes all transactions. The next block has the given height.
func (f *txFilter) reset(next uint64) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.parts = []filterPart{newFilterPart(next, firstFilterTxs)}
}

// add adds the transactions of the next block.
func (f *txFilter) add(b *block.Block) {
	f.mu.Lock()
	defer f.mu.Unlock()
	last := &f.parts[len(f.parts)-1]
	if last.count > 0 && last.count+len(b.Txs) > last.room {
		f.parts = append(f.parts, newFilterPart(b.Height, min(4*last.room, maxFilterTxs)))
		if len(f.parts) > maxFilterParts {
			f.parts[0] = filterPart{} // frees the memory, since the array remains in use
			f.parts = f.parts[1:]
		}
		last = &f.parts[len(f.parts)-1]
	}
	last.count += len(b.Txs)
	for _, t := range b.Txs {
		line, probes := last.place(t.ID())
		for range filterProbes {
			line[probes>>6&7] |= 1 << (probes & 63)
			probes >>= 9
		}
	}
}

// place returns the cache line of a transaction, and the numbers of its bits, with 9 bits each.
func (p *filterPart) place(id block.ID) (line *[8]uint64, probes uint64) {
	index := binary.BigEndian.Uint64(id[:]) % uint64(len(p.lines))
	return &p.lines[index], binary.BigEndian.Uint64(id[8:])
}

func (p *filterPart) mayHave(id block.ID) bool {
	line, probes := p.place(id)
	for range filterProbes {
		if line[probes>>6&7]&(1<<(probes&63)) == 0 {
			return false
		}
		probes >>= 9
	}
	return true
}

// mayHave returns false if no block at or above the height from has the transaction. It returns true if a block may have it.
func (f *txFilter) mayHave(id block.ID, from uint64) bool {
	f.mu.RLock()
	defer f.mu.RUnlock()
	if from < f.parts[0].first {
		return true
	}
	for i := len(f.parts) - 1; i >= 0; i-- {
		if f.parts[i].mayHave(id) {
			return true
		}
		if f.parts[i].first <= from { // all older parts end below this height
			break
		}
	}
	return false
}

// earliestHeight returns the lowest height at which a block may have included a transaction, given the result of State.LongestLifetime. For
// configuration transactions, which have no lifetime, it returns 0. The filter never answers for that height.
func earliestHeight(t *block.Tx, lifetime uint64) uint64 {
	if t.Kind == block.KindConfig {
		return 0
	}
	return max(t.Expiry, lifetime+1) - lifetime
}
