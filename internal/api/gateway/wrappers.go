package gateway

import (
	"math/rand/v2"
	"sync"

	"github.com/hashicorp/golang-lru/v2/simplelru"

	"grapevine/block"
	"grapevine/internal/text/refusal"
)

// maxWrappers is how many of the last payloads the gateway remembers, as CometBFT's cache does by default.
const maxWrappers = 10_000

// wrappers remembers in which transactions the last payloads were sent. A client that repeats a broadcast, as after a time-out, thus
// repeats the same transaction, which the chain commits only once.
type wrappers struct {
	mu sync.Mutex
	// byHash forgets the payload whose latest broadcast is the oldest. Look-ups use Peek, which keeps that order.
	byHash *simplelru.LRU[hash, sent]
}

func newWrappers() *wrappers {
	byHash, _ := simplelru.NewLRU[hash, sent](maxWrappers, nil) // fails only for a size below 1
	return &wrappers{byHash: byHash}
}

// wrapper has the fields that the gateway chooses for a transaction, and the ledger's height at that time.
type wrapper struct{ nonce, expiry, tip uint64 }

// sent is what the gateway remembers of a payload.
type sent struct {
	wrapper
	latest uint64 // the ledger's height at the latest broadcast
}

// noteBroadcast records that a wrapped payload was broadcast at a height of the ledger.
func (w *wrappers) noteBroadcast(sum hash, tip uint64) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if s, isKnown := w.byHash.Peek(sum); isKnown {
		s.latest = max(s.latest, tip)
		w.byHash.Add(sum, s)
	}
}

// tipOf returns the ledger's height at the latest broadcast of a payload, or 0.
func (w *wrappers) tipOf(sum hash) uint64 {
	w.mu.Lock()
	defer w.mu.Unlock()
	s, _ := w.byHash.Peek(sum)
	return s.latest
}

// get returns the wrapper of a payload. It first stores a fresh one if there is none, or only a spent one.
func (w *wrappers) get(sum hash, spent, fresh wrapper) wrapper {
	w.mu.Lock()
	defer w.mu.Unlock()

	old, isKnown := w.byHash.Peek(sum)
	if isKnown && old.wrapper != spent {
		return old.wrapper
	}
	w.byHash.Add(sum, sent{wrapper: fresh, latest: fresh.tip})
	return fresh
}

// wrap returns the signed transaction for a payload with a hash. It is a new one unless the last one for these bytes has succeeded, or still can.
func (g *Gateway) wrap(payload []byte, sum hash) *block.Tx {
	state := g.cfg.Ledger.State()
	sign := func(w wrapper) *block.Tx {
		return g.cfg.Key.SignTx(state.Rules().Network, block.TxFields{Nonce: w.nonce, Expiry: w.expiry, Payload: payload})
	}
	fresh := wrapper{
		nonce:  rand.Uint64(),
		expiry: refusal.SafeExpiry(state.Tip.Height, state.Rules().Limits.MaxLifetime),
		tip:    state.Tip.Height,
	}

	w := g.wrappers.get(sum, wrapper{}, fresh)
	t := sign(w)
	if w == fresh || !g.isSpent(t, w) {
		return t
	}

	// If a concurrent broadcast has already replaced the spent wrapper, both use that replacement.
	return sign(g.wrappers.get(sum, w, fresh))
}

// isSpent reports whether a transaction has failed in a block, or will be in none.
func (g *Gateway) isSpent(t *block.Tx, w wrapper) bool {
	// These come before FindTx, since a commit moves the transaction from the pool to the ledger.
	tip := g.cfg.Ledger.Tip().Height
	isPending := g.cfg.Pool.Has(t.ID())

	if place, err := g.cfg.Ledger.FindTx(t.ID()); err == nil {
		record, err := g.cfg.App.Results(immediately, place.Height)
		return err == nil && record.Result(place.Index).Code != 0
	}
	if tip >= t.Expiry {
		return true
	}
	if isPending {
		return false
	}

	// The transaction was refused, or is being checked. It serves again only in the first half of its lifetime, so
	// that an accepted retry has time to be committed.
	halfway := w.tip + (w.expiry-w.tip+1)/2
	return tip >= halfway || g.cfg.Pool.Dropped(t.ID()) != nil
}
