package life

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"

	"grapevine/block"
	"grapevine/chain"
	"grapevine/internal/test/generators/explore"
	"grapevine/internal/test/testapp"
	"grapevine/ledger"
)

// history is the chain as all peers have shown it.
type history struct {
	w         *network
	delivered atomic.Uint64 // height of the last block that the anchor's application has had

	mu      sync.Mutex
	blocks  map[uint64]block.ID  // by height
	heights map[block.ID]uint64  // of transactions
	marked  map[block.ID]bool    // the markers among them
	hashes  map[uint64][]byte    // of the application's state, by height
	firsts  map[uint64]*block.Tx // the first transaction of each block
	sealed  []chain.Sealed       // the delivered blocks, in lives with mishaps
}

func (h *history) init(w *network) {
	h.w, h.blocks, h.heights = w, map[uint64]block.ID{}, map[block.ID]uint64{}
	h.marked = map[block.ID]bool{}
	h.hashes, h.firsts = map[uint64][]byte{}, map[uint64]*block.Tx{}
}

func (h *history) markers() int {
	h.mu.Lock()
	defer h.mu.Unlock()
	return len(h.marked)
}

// committedAt returns the height of a transaction, or zero.
func (h *history) committedAt(t *block.Tx) uint64 {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.heights[t.ID()]
}

// add checks a block that a peer has at a height.
func (h *history) add(p *peer, height uint64, b *block.Block) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if id, ok := h.blocks[height]; ok && id != b.ID() || b.Height != height {
		h.w.fail("two blocks at one height", "%v has block %s at height %d, others have %s", p, b.ID().Short(), height, id.Short())
	}
	h.blocks[height] = b.ID()
	for _, id := range b.TxIDs() {
		if at := h.heights[id]; at != 0 && at != height {
			h.w.fail("a transaction is committed twice", "%v has transaction %s at height %d, which is at height %d too", p, id.Short(), height, at)
		}
		h.heights[id] = height
	}
	for _, t := range b.Txs {
		switch {
		case t.Kind == block.KindMarker:
			h.marked[t.ID()] = true
		case t.Sender == guestKey.Public():
			h.checkGuest(p, height, t)
		case t.Kind != block.KindConfig && t.Sender != clientKey.Public():
			h.w.fail("a payload is from no client", "%v has transaction %s at height %d", p, t.ID().Short(), height)
		}
	}
}

// deliver is the anchor's application.
func (h *history) deliver(b *block.Block) {
	if last := h.delivered.Load(); b.Height != last+1 {
		h.w.fail("a stream of blocks has a gap", "OnBlock has block %d after block %d", b.Height, last)
	}
	h.add(h.w.anchor(), b.Height, b)

	h.mu.Lock()
	defer h.mu.Unlock()
	h.hashes[b.Height] = testapp.Hash(h.hashes[b.Height-1], b.ID(), b.Txs)
	h.firsts[b.Height] = b.Txs[0]
	if h.w.setup.Mishaps {
		seal, err := h.w.anchor().ledger().Seal(b.Height)
		h.w.must(err)
		h.sealed = append(h.sealed, chain.Sealed{Block: b, Seal: seal})
	}
	h.delivered.Store(b.Height)
}

// wholeChain returns the delivered blocks. Operators may use them only if they have each somewhere.
func (h *history) wholeChain() []chain.Sealed {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.sealed
}

// outcomeAt returns the right hash after a block, and its first transaction. Both are nil until the anchor has delivered the block.
func (h *history) outcomeAt(height uint64) (hash []byte, first *block.Tx) {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.hashes[height], h.firsts[height]
}

// follow reads a peer's new blocks as a client's stream does, until ctx is done.
func (h *history) follow(ctx context.Context, p *peer, l *ledger.Ledger) {
	for height := l.Tip().Height + 1; l.Await(ctx, height, nil) == nil; height++ {
		if base := l.Base(); height < base {
			explore.Count("snapshots", 1)
			height = base - 1
			continue
		}
		h.read(p, l, height)
	}
}

// checkLedger checks all blocks that a peer has, including old ones that it has fetched.
func (h *history) checkLedger(p *peer) {
	for height := p.ledger().Base(); height <= p.height(); height++ {
		h.read(p, p.ledger(), height)
	}
}

func (h *history) read(p *peer, l *ledger.Ledger, height uint64) {
	b, err := l.Block(height)
	switch {
	case err == nil:
		h.add(p, height, b)
	case !errors.Is(err, ledger.ErrClosed) && height >= l.Base():
		h.w.fail("a stream of blocks has a gap", "%v: %v", p, err)
	}
}
