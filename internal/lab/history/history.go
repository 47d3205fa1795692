// Package history records what the clients of a network submit and read, and lets Porcupine check that this is a linearizable history
// of one append-only log.
//
// This package is for contributors.
//
// The state of the model is a sequence of transactions. It has three operations:
//
//   - append(tx) → position. It is invoked with the first submission of the transaction, and returns when a client first learns that
//     the transaction is committed. An acknowledgement only promises the append, so it is no return. But an acknowledged append must
//     have taken effect when the network has settled. One without an acknowledgement may never take effect.
//   - read(position) → transactions. They must be in the log from this position on. A peer may be behind, so the log may be longer.
//   - length() → n, at each peer after the network has settled. The log must have exactly n transactions.
//
// So appends are linearizable: a transaction that is submitted after another was seen in a block follows it at every peer. Reads are not:
// they return a prefix of the one log, which may be stale. Each transaction has one append, so none can be in the log twice.
package history

import (
	"slices"
	"sync"
	"time"

	"grapevine/block"
)

// Time is a moment of a history. The caller's clock must not go back.
type Time = time.Duration

// History is a history of clients. The zero value is empty. It is safe for concurrent use.
type History struct {
	mu      sync.Mutex
	appends map[block.ID]*appendOp
	reads   []readOp
	lengths []lengthOp
}

type appendOp struct {
	tx           block.ID
	call, ret    Time
	position     int // unknown until a read returns the transaction
	acknowledged bool
	returned     bool
}

const unknown = -1

type readOp struct {
	call, ret Time
	position  int
	txs       []block.ID
}

type lengthOp struct {
	call, ret Time
	length    int
}

// Submitted records that a client is about to submit a transaction for the first time.
func (h *History) Submitted(at Time, tx block.ID) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.appends == nil {
		h.appends = map[block.ID]*appendOp{}
	}
	h.appends[tx] = &appendOp{tx: tx, call: at, position: unknown}
}

// Acknowledged records that a peer has answered that it has a submitted transaction, in its pool or already in its chain.
func (h *History) Acknowledged(at Time, tx block.ID, isCommitted bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	a := h.appends[tx]
	a.acknowledged = true
	if isCommitted {
		a.returnBy(at)
	}
}

func (a *appendOp) returnBy(at Time) {
	if !a.returned || at < a.ret {
		a.ret, a.returned = at, true
	}
}

// Read records that a peer's stream has returned transactions, after as many others as position says.
func (h *History) Read(call, ret Time, position int, txs []block.ID) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.reads = append(h.reads, readOp{call, ret, position, slices.Clone(txs)})
	for i, tx := range txs {
		if a := h.appends[tx]; a != nil {
			if a.returnBy(ret); a.position == unknown {
				a.position = position + i
			}
		}
	}
}

// Length records the number of transactions at a peer. The network must have settled before the call.
func (h *History) Length(call, ret Time, length int) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.lengths = append(h.lengths, lengthOp{call, ret, length})
}
