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
// Bloom filters, which are filled one after another. The bits of a transaction are all in one cache line (Putze et al.,
// "Cache-, Hash- and Space-Efficient Bloom Filters", 2007).
//
// An ID covers its transaction's expiry. So the filter can answer for any transaction that expires later than all those
// that it lacks. It ignores changes of the rules, which do not expire.
type txFilter struct {
	mu      sync.RWMutex // guards all below
	parts   []filterPart // oldest first, never empty after reset
	unread  uint64       // bounds the expiry of the committed transactions that were never added
	dropped uint64       // the latest expiry in the parts that were dropped
}

type filterPart struct {
	latest uint64 // the latest expiry of its transactions
	count  int    // number of transactions
	room   int    // maximum count, unless a single block has more transactions
	lines  [][8]uint64
}

func newFilterPart(room int) filterPart {
	return filterPart{room: room, lines: make([][8]uint64, room*filterBitsPerTx/512)}
}

// reset removes all transactions. None in the chain expires after the given height.
func (f *txFilter) reset(unread uint64) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.parts = []filterPart{newFilterPart(firstFilterTxs)}
	f.unread, f.dropped = unread, 0
}

// extend notes that all committed transactions that expire after a height have been added.
func (f *txFilter) extend(unread uint64) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.unread = min(f.unread, unread)
}

// add adds transactions of one block.
func (f *txFilter) add(txs []*block.Tx) {
	f.mu.Lock()
	defer f.mu.Unlock()

	last := &f.parts[len(f.parts)-1]
	if last.count > 0 && last.count+len(txs) > last.room {
		f.parts = append(f.parts, newFilterPart(min(4*last.room, maxFilterTxs)))
		if len(f.parts) > maxFilterParts {
			f.dropped = max(f.dropped, f.parts[0].latest)
			f.parts[0] = filterPart{} // frees the memory, since the array remains in use
			f.parts = f.parts[1:]
		}
		last = &f.parts[len(f.parts)-1]
	}

	for _, t := range txs {
		if t.Kind != block.KindConfig {
			last.add(t)
		}
	}
}

func (p *filterPart) add(t *block.Tx) {
	p.count++
	p.latest = max(p.latest, t.Expiry)

	line, probes := p.place(t.ID())
	for range filterProbes {
		line[probes>>6&7] |= 1 << (probes & 63)
		probes >>= 9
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

// mayHave returns false only if no block has the transaction.
func (f *txFilter) mayHave(t *block.Tx) bool {
	f.mu.RLock()
	defer f.mu.RUnlock()

	isCovered := t.Kind != block.KindConfig && t.Expiry > max(f.unread, f.dropped)
	if !isCovered {
		return true
	}
	for i := range f.parts {
		if p := &f.parts[i]; t.Expiry <= p.latest && p.mayHave(t.ID()) {
			return true
		}
	}
	return false
}
