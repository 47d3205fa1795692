package ledger

import (
	"context"
	"encoding/binary"

	"grapevine/block"
	"grapevine/chain"
	"grapevine/internal/text/refusal"
)

const (
	// warmUpAfter is the number of small transactions after whose commit the warm-up begins. Under a lighter load, or with
	// larger transactions, the reads of the index cost less than the warm-up.
	warmUpAfter  = 4096
	smallTxBytes = 4 << 10
	// loadSampleBlocks is the number of blocks before a start whose transactions count too.
	loadSampleBlocks = 64
)

// warmUp makes the filter useful soon after a start. Clients leave a margin below the latest possible expiry, so a new
// transaction could be in any block within that margin. The warm-up reads these blocks in the background, and adds the few
// transactions that expire as late as a new one. Ledger.commitLock guards the fields.
type warmUp struct {
	start    *chain.State // when the filter was reset
	smallTxs int          // see warmUpAfter
	cancel   func()       // nil: it has not begun
	done     chan struct{}
}

// stop ends the warm-up, and waits for that.
func (w *warmUp) stop() {
	if w.cancel != nil {
		w.cancel()
		<-w.done
	}
}

// resetFilter empties the filter at the tip of a state.
func (l *Ledger) resetFilter(s *chain.State) {
	l.warmUp.stop()
	l.warmUp = warmUp{start: s}
	l.recentTxs.reset(s.LatestExpiry(s.Tip.Height))
}

// warmUpIfRecentlyLoaded counts the last blocks of a ledger that has just been opened. After a restart under load, the
// warm-up then runs while the peer connects, and competes less with that load.
func (l *Ledger) warmUpIfRecentlyLoaded() {
	tip := l.Tip().Height
	lowest := max(l.Base(), l.db.spans.newest().first) // older spans may be closed

	for height := tip; height >= lowest && tip-height < loadSampleBlocks; height-- {
		h, err := viewOne(&l.db, height, l.db.readHeader)
		if err != nil {
			return // the read has logged its error
		}
		l.warmUpIfLoaded(&h.Header)
	}
}

// warmUpIfLoaded counts the transactions of a committed block, and begins the warm-up if they suffice.
func (l *Ledger) warmUpIfLoaded(h *block.Header) {
	w := &l.warmUp
	hasSmallTxs := int(h.BodySize) <= int(h.TxCount)*smallTxBytes
	if w.cancel != nil || !hasSmallTxs {
		return
	}
	w.smallTxs += int(h.TxCount)
	if w.smallTxs < warmUpAfter {
		return
	}

	ctx, cancel := context.WithCancel(context.Background())
	w.cancel, w.done = cancel, make(chan struct{})
	go func() {
		defer close(w.done)
		l.addEarlierTxs(ctx, w.start)
	}()
}

// addEarlierTxs extends the filter to the expiries that were in use at a state, from its tip downwards.
func (l *Ledger) addEarlierTxs(ctx context.Context, start *chain.State) {
	tip, lifetime := start.Tip.Height, start.Rules().Limits.MaxLifetime
	freshExpiry := refusal.SafeExpiry(tip, lifetime)
	margin := tip + lifetime - freshExpiry

	// The filter serves transactions that were signed at most one more margin ago.
	scan := expiryScan{db: &l.db, leastExpiry: freshExpiry - margin}
	for height := tip; height >= l.Base() && ctx.Err() == nil; height-- {
		isComplete := start.LatestExpiry(height) < scan.leastExpiry
		isOutgrown := l.Tip().Height-height > 2*margin
		if isComplete || isOutgrown {
			return
		}

		txs, err := viewOne(&l.db, height, scan.read)
		if err != nil {
			return // the block was pruned, or the read has logged its error; the index still answers
		}

		// The last block shows how long ago a backlog or an import was signed. Older transactions need no hash.
		if height == tip {
			scan.leastExpiry = freshExpiry
			for _, t := range txs {
				scan.leastExpiry = min(scan.leastExpiry, t.Expiry)
			}
		}

		l.recentTxs.add(txs)
		l.recentTxs.extend(max(scan.leastExpiry-1, start.LatestExpiry(height-1)))
	}
}

// The offsets of two fields in an encoded transaction: see docs/spec/formats.md.
const (
	expiryOffset      = 42
	payloadSizeOffset = 50
)

// expiryScan finds the transactions that have at least a given expiry. It does not decode the others, since their hashes
// would take most of the time.
type expiryScan struct {
	db          *database
	leastExpiry uint64
	buf         []byte // holds each body in turn, which spares the garbage collector
}

// read returns a block's transactions whose expiry height is at least leastExpiry. They point into buf, so they are valid
// only until the next call.
func (s *expiryScan) read(r reader, height uint64) (txs []*block.Tx, err error) {
	h, err := s.db.readHeader(r, height)
	if err != nil {
		return nil, err
	}
	body, err := s.db.readBody(r, h, s.buf)
	if err != nil {
		return nil, err
	}
	s.buf = body

	for range h.TxCount {
		size := uint64(block.TxOverhead)
		if len(body) >= block.TxOverhead {
			size += uint64(binary.BigEndian.Uint32(body[payloadSizeOffset:]))
		}
		if size > uint64(len(body)) {
			return nil, s.db.corruptError("the body at height %d ends within a transaction", height)
		}

		if binary.BigEndian.Uint64(body[expiryOffset:]) >= s.leastExpiry {
			t, err := block.DecodeTx(body[:size])
			if err != nil {
				return nil, s.db.corruptError("the body at height %d: %w", height, err)
			}
			txs = append(txs, t)
		}
		body = body[size:]
	}
	return txs, nil
}
