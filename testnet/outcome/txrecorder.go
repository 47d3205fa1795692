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
	Load   int    // index of the scenario's load
	Bytes  int    // size of the transactions
	// Reordered is the number of the transactions that a later one of their sender has overtaken: see TxFigures.
	Reordered int
}

// TxRecorder records the way of users' transactions from the requests to the ledgers. The zero value is ready for use, and its methods are
// safe for concurrent use.
type TxRecorder struct {
	mu        sync.Mutex
	requests  []request               // guarded by mu
	txs       map[block.ID]txFate     // guarded by mu
	durable   map[int][]time.Time     // guarded by mu; by peer and by height from 1
	highest   uint64                  // guarded by mu; the greatest height for which Committed was called
	senders   map[block.PublicKey]int // guarded by mu; numbers from 1
	committed int                     // guarded by mu; number of transactions in the chain
}

type request struct {
	at   time.Time
	peer int
	load int
	ids  []block.ID
}

type txFate struct {
	sender       int // a number for its key; 0: unknown
	size         int
	acknowledged bool
	nextRequest  int // index of the first request that was recorded after the acknowledgement
	height       uint64
	position     int // in the chain, from 1; 0: it is in no block
}

// Requested records that a client sends transactions to a peer. It keeps ids. The transactions count as one sender's,
// and as empty: Submitted also records their senders and sizes.
func (r *TxRecorder) Requested(peer int, now time.Time, ids []block.ID) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.requests = append(r.requests, request{at: now, peer: peer, ids: ids})
}

// Submitted records that a client of the scenario's load with an index sends transactions to a peer.
func (r *TxRecorder) Submitted(load, peer int, now time.Time, txs []*block.Tx) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.senders == nil {
		r.senders = map[block.PublicKey]int{}
	}

	ids := make([]block.ID, len(txs))
	for i, t := range txs {
		if r.senders[t.Sender] == 0 {
			r.senders[t.Sender] = len(r.senders) + 1
		}
		ids[i] = t.ID()
		r.update(ids[i:i+1], func(f *txFate) {
			f.sender = r.senders[t.Sender]
			f.size = t.Size()
		})
	}
	r.requests = append(r.requests, request{at: now, peer: peer, load: load, ids: ids})
}

// Acknowledged records that a peer has acknowledged transactions.
func (r *TxRecorder) Acknowledged(ids []block.ID) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.update(ids, func(f *txFate) {
		f.acknowledged = true
		f.nextRequest = len(r.requests)
	})
}

// Committed records the transactions of the block at a height. It ignores a call, and does not call ids, unless the height is greater than in
// all earlier calls.
func (r *TxRecorder) Committed(height uint64, ids func() []block.ID) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if height > r.highest {
		r.highest = height
		r.update(ids(), func(f *txFate) {
			r.committed++
			f.height = height
			f.position = r.committed
		})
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

// Fill sets the outcome's Requests, Refusals and Refused, and each peer's Durable. The run's times count from began.
func (r *TxRecorder) Fill(o *Outcome, began time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()

	overtaken := r.overtaken()
	byTime := func(a, b request) int { return a.at.Compare(b.at) }
	for _, q := range slices.SortedStableFunc(slices.Values(r.requests), byTime) {
		var accepted, refused []Request
		for _, id := range q.ids {
			f := r.txs[id]
			tx := Request{At: q.at.Sub(began), Peer: q.peer, Load: q.load, Txs: 1, Bytes: f.size, Height: f.height}
			if overtaken[id] {
				tx.Reordered = 1
			}
			if f.acknowledged {
				accepted = appendPart(accepted, tx)
			} else {
				refused = appendPart(refused, tx)
				o.Refused++
			}
		}
		o.Requests = append(o.Requests, accepted...)
		o.Refusals = append(o.Refusals, refused...)
	}

	for i := range o.Peers {
		for _, at := range r.durable[i] {
			o.Peers[i].Durable = append(o.Peers[i].Durable, at.Sub(began))
		}
	}
}

// appendPart adds transactions to the parts of one request. They join the last part if they are in the same block.
func appendPart(parts []Request, next Request) []Request {
	if len(parts) == 0 || parts[len(parts)-1].Height != next.Height {
		return append(parts, next)
	}
	last := &parts[len(parts)-1]
	last.Txs += next.Txs
	last.Bytes += next.Bytes
	last.Reordered += next.Reordered
	return parts
}
