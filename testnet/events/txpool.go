package events

import (
	"slices"
	"sort"
	"time"

	"grapevine/block"
	"grapevine/dissemination/fresh"
)

// txPool is a peer's pool of users' transactions. It takes one bit for each transaction of the run, and an entry for each pending one. Unlike
// a node's pool it has no limits, and no transaction expires.
type txPool struct {
	seen     bitset   // by number: the transaction has entered the pool since the peer's start
	entries  []poolTx // the pending transactions, in order of arrival
	ownBytes int      // size of the entries that are from this peer's clients
}

type poolTx struct {
	at     instant
	number uint32
	size   int32
	own    bool // it is in the journal
	pushed bool // its peer has sent it directly to all neighbours
}

// bitset is a set of small numbers. The zero value is empty.
type bitset []uint64

func (s bitset) has(n uint64) bool { return n/64 < uint64(len(s)) && s[n/64]&(1<<(n%64)) != 0 }

func (s *bitset) add(n uint64) {
	for uint64(len(*s)) <= n/64 {
		*s = append(*s, 0)
	}
	(*s)[n/64] |= 1 << (n % 64)
}

// has says whether the pool has a transaction that is not in the peer's ledger.
func (l *txPool) has(t *block.Tx) bool { return l.seen.has(t.Nonce) }

// lacks says whether a transaction is neither in a peer's pool nor in its ledger.
func (w *world) lacks(p *peer, number uint64) bool {
	return !p.pool.seen.has(number) && !w.users.isCommitted(p, number)
}

// addTxs adds to a peer's pool the transactions that it lacks, and returns their number.
func (w *world) addTxs(p *peer, txs []*block.Tx, own bool) (added int) {
	for _, t := range txs {
		if w.lacks(p, t.Nonce) {
			p.pool.seen.add(t.Nonce)
			p.pool.entries = append(p.pool.entries, poolTx{at: w.now, number: uint32(t.Nonce), size: int32(t.Size()), own: own})
			added++
			if own {
				p.pool.ownBytes += t.Size()
			}
		}
	}
	if !own && added > 0 {
		p.txDriver().core.MatchLate(w.time(), func(id block.ID, _ []uint32) fresh.PoolSize { return w.blocksByID[id].poolSize(w, p) })
	}
	return added
}

// ownTxs returns the transactions of a peer's journal, in order of arrival.
func (w *world) ownTxs(p *peer) (txs []*block.Tx) {
	for _, e := range p.pool.entries {
		if e.own {
			txs = append(txs, w.users.txs[e.number].Tx)
		}
	}
	return txs
}

// removeCommitted removes from a peer's pool the transactions of its ledger. It returns the number of its clients' among them, and
// the sum of their times in the pool.
func (w *world) removeCommitted(p *peer) (count int, waited time.Duration) {
	p.pool.entries = slices.DeleteFunc(p.pool.entries, func(e poolTx) bool {
		if !w.users.isCommitted(p, uint64(e.number)) {
			return false
		}
		if e.own {
			count++
			waited += time.Duration(w.now - e.at)
			p.pool.ownBytes -= int(e.size)
		}
		return true
	})
	return count, waited
}

// restart leaves only the transactions of the journal.
func (l *txPool) restart() {
	l.seen, l.entries = nil, slices.DeleteFunc(l.entries, func(e poolTx) bool { return !e.own })
	for _, e := range l.entries {
		l.seen.add(uint64(e.number))
	}
}

// arrivedBy returns the entries that had arrived at an instant.
func (l *txPool) arrivedBy(at instant) []poolTx {
	n := sort.Search(len(l.entries), func(i int) bool { return l.entries[i].at > at })
	return l.entries[:n]
}

// oldest returns the arrival of the oldest transaction; zero: the pool is empty.
func (l *txPool) oldest(w *world) time.Time {
	if len(l.entries) == 0 {
		return time.Time{}
	}
	return w.timeAt(l.entries[0].at)
}

// without returns the pool's entries without the transactions of a block, which may be nil.
func (l *txPool) without(b *simBlock) *txPool {
	if b == nil {
		return l
	}
	var taken bitset
	for _, t := range b.body {
		taken.add(t.Nonce)
	}
	return &txPool{entries: slices.DeleteFunc(slices.Clone(l.entries), func(e poolTx) bool { return taken.has(uint64(e.number)) })}
}
