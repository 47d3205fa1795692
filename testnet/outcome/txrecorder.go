package outcome

import (
	"slices"
	"sync"
	"time"

	"grapevine/block"
)

// Request is those transactions of a client's request that the peer acknowledged and that are in the same block.
type Request struct {
	At     time.Duration // when the client sent the request
	Peer   int           // the peer to which it was sent
	Txs    int
	Height uint64 // of the block with the transactions; zero: they are in no block
}

// TxRecorder records the way of users' transactions from the requests to the ledgers. The zero value is ready for use, and its methods are
// safe for concurrent use.
type TxRecorder struct {
	mu       sync.Mutex
	requests []request           // guarded by mu
	txs      map[block.ID]txFate // guarded by mu
	durable  map[int][]time.Time // guarded by mu; by peer and by height from 1
	highest  uint64              // guarded by mu; the greatest height for which Committed was called
}

type request struct {
	at   time.Time
	peer int
	ids  []block.ID
}

type txFate struct {
	acknowledged bool
	height       uint64
}

// Requested records that a client sends transactions to a peer. It keeps ids.
func (r *TxRecorder) Requested(peer int, now time.Time, ids []block.ID) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.requests = append(r.requests, request{now, peer, ids})
}

// Acknowledged records that a peer has acknowledged transactions.
func (r *TxRecorder) Acknowledged(ids []block.ID) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.update(ids, func(f *txFate) { f.acknowledged = true })
}

// Committed records the transactions of the block at a height. It ignores a call, and does not call ids, unless the height is greater than in
// all earlier calls.
func (r *TxRecorder) Committed(height uint64, ids func() []block.ID) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if height > r.highest {
		r.highest = height
		r.update(ids(), func(f *txFate) { f.height = height })
	}
}

func (r *TxRecorder) update(ids []block.ID, change func(*txFate)) {
	if r.txs == nil {
		r.txs = map[block.ID]txFate{}
	}
	for _, id := range ids {
		f := r.txs[id]
		change(&f)
		r.txs[id] = f
	}
}

// Durable records that all blocks up to a height are durable at a peer. For each height the first call counts.
func (r *TxRecorder) Durable(peer int, height uint64, now time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.durable == nil {
		r.durable = map[int][]time.Time{}
	}
	for uint64(len(r.durable[peer])) < height {
		r.durable[peer] = append(r.durable[peer], now)
	}
}

// Fill sets the outcome's Requests and Refused, and each peer's Durable. The run's times count from began.
func (r *TxRecorder) Fill(o *Outcome, began time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()
	slices.SortStableFunc(r.requests, func(a, b request) int { return a.at.Compare(b.at) })
	for _, q := range r.requests {
		first := len(o.Requests)
		for _, id := range q.ids {
			f, last := r.txs[id], len(o.Requests)-1
			switch {
			case !f.acknowledged:
				o.Refused++
			case last >= first && o.Requests[last].Height == f.height:
				o.Requests[last].Txs++
			default:
				o.Requests = append(o.Requests, Request{At: q.at.Sub(began), Peer: q.peer, Txs: 1, Height: f.height})
			}
		}
	}
	for i := range o.Peers {
		for _, at := range r.durable[i] {
			o.Peers[i].Durable = append(o.Peers[i].Durable, at.Sub(began))
		}
	}
}
