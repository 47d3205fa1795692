package fresh

import (
	"time"

	"grapevine/internal/dissemination/tuning"
)

const (
	// A transaction is recent if it has been in the orderer's pool for less than recentAge. Other peers probably do
	// not have recent transactions yet (a guess: the batching delay, and the time for a few hops of gossip).
	recentAge = tuning.RoundTrip
	// maxPrefillBytes is the maximum total size of the transactions that the orderer prefills. In a large network the
	// announcement goes to a dozen neighbours, and each neighbour relays the transactions that it lacked.
	maxPrefillBytes = 16 << 10
)

// prefill describes the transactions that an announcement includes. Their total size is at most message.PrefillBytes.
type prefill struct {
	indexes []uint32 // ascending
	sizes   []int    // in bytes
	bytes   int      // sum of sizes
}

// add adds a transaction, unless the total size would then exceed a limit.
func (p *prefill) add(index uint32, size, limit int) {
	if p.bytes+size <= limit {
		p.indexes = append(p.indexes, index)
		p.sizes = append(p.sizes, size)
		p.bytes += size
	}
}

// ProposedTx describes a transaction of a block that this peer has produced.
type ProposedTx struct {
	Arrived time.Time // when the transaction entered the pool; zero: it never was in the pool
	Size    int       // in bytes
	Routed  bool      // the transaction was sent only towards the orderers
	Pushed  bool      // another peer has sent it directly, as it does to all its neighbours
	Sliced  bool      // relays have forwarded it, as they do to all peers

	isPooled, isDoubted bool // see Engine.Plan
}

// LikelyUnknown reports whether other peers probably lack the transaction.
func (t ProposedTx) LikelyUnknown(now time.Time) bool {
	mayBeOnItsWay := !t.isPooled && now.Sub(t.Arrived) < recentAge
	return t.Routed || t.isDoubted || t.Arrived.IsZero() || mayBeOnItsWay
}

// likelyUnknown returns the transactions that the announcement of this peer's own block includes. A small block in a full
// mesh has all transactions that other peers probably lack: each peer gets them from this peer, in one trip. Otherwise
// neighbours relay the transactions, each to a dozen others, so that only recent transactions are included.
// A larger block has too many routed ones, unless Plan has counted them.
func (a *announcer) likelyUnknown(now time.Time, b *entry, txs []ProposedTx) prefill {
	var out prefill
	onlyRecent := !b.goesToAll() || !a.fullMesh()
	for i, t := range txs {
		isOneOfManyRouted := t.Routed && !b.isSmall()
		isLeftOut := onlyRecent && (t.Arrived.IsZero() || isOneOfManyRouted)
		if t.LikelyUnknown(now) && !isLeftOut {
			out.add(uint32(i), t.Size, maxPrefillBytes)
		}
	}
	return out
}
