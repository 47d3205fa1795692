package gateway

import (
	"container/list"
	"math/rand/v2"
	"sync"

	"grapevine/block"
	"grapevine/internal/text/refusal"
)

// maxWrappers is how many of the last payloads the gateway remembers, as CometBFT's cache does by default.
const maxWrappers = 10_000

// wrappers remembers in which transactions the last payloads were sent. A client that repeats a broadcast, as after a time-out, thus
// repeats the same transaction, which the chain commits only once.
type wrappers struct {
	mu     sync.Mutex
	byHash map[hash]sent
	order  list.List // of the keys, by their latest broadcast
}

// wrapper has the fields that the gateway chooses for a transaction, and the ledger's height at that time.
type wrapper struct{ nonce, expiry, tip uint64 }

// sent is what the gateway remembers of a payload.
type sent struct {
	wrapper
	latest uint64 // the ledger's height at the latest broadcast
	place  *list.Element
}

// store makes a payload the newest one. The caller holds mu.
func (w *wrappers) store(sum hash, wr wrapper, latest uint64) {
	if w.byHash == nil {
		w.byHash = map[hash]sent{}
	}
	if old, isKnown := w.byHash[sum]; isKnown {
		w.order.Remove(old.place)
	} else if len(w.byHash) == maxWrappers {
		delete(w.byHash, w.order.Remove(w.order.Front()).(hash))
	}
	w.byHash[sum] = sent{wr, latest, w.order.PushBack(sum)}
}

// noteBroadcast records that a wrapped payload was broadcast at a height of the ledger.
func (w *wrappers) noteBroadcast(sum hash, tip uint64) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if s, isKnown := w.byHash[sum]; isKnown {
		w.store(sum, s.wrapper, max(s.latest, tip))
	}
}

// tipOf returns the ledger's height at the latest broadcast of a payload, or 0.
func (w *wrappers) tipOf(sum hash) uint64 {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.byHash[sum].latest
}

// get returns the wrapper of a payload. It first stores a fresh one if there is none, or only a spent one.
func (w *wrappers) get(sum hash, spent, fresh wrapper) wrapper {
	w.mu.Lock()
	defer w.mu.Unlock()
	old, isKnown := w.byHash[sum]
	if isKnown && old.wrapper != spent {
		return old.wrapper
	}
	w.store(sum, fresh, fresh.tip)
	return fresh
}

// wrap returns the signed transaction for a payload with a hash. It is a new one unless the last one for these bytes has succeeded, or still can.
func (g *Gateway) wrap(payload []byte, sum hash) *block.Tx {
	state := g.cfg.Ledger.State()
	sign := func(w wrapper) *block.Tx {
		return g.cfg.Key.SignTx(state.Rules().Network, block.TxFields{Nonce: w.nonce, Expiry: w.expiry, Payload: payload})
	}
	fresh := wrapper{rand.Uint64(), refusal.SafeExpiry(state.Tip.Height, state.Rules().Limits.MaxLifetime), state.Tip.Height}
	w := g.wrappers.get(sum, wrapper{}, fresh)
	if t := sign(w); w == fresh || !g.isSpent(t, w) {
		return t
	}
	return sign(g.wrappers.get(sum, w, fresh))
}

// isSpent reports whether a transaction has failed in a block, or will be in none. One that is neither pending nor committed was refused, or
// is being checked. It serves again only in the first half of its lifetime, so that an accepted retry has time to be committed.
func (g *Gateway) isSpent(t *block.Tx, w wrapper) bool {
	tip, isPending := g.cfg.Ledger.Tip().Height, g.cfg.Pool.Has(t.ID()) // first, since a commit moves it from the pool to the ledger
	place, err := g.cfg.Ledger.FindTx(t.ID())
	if err != nil {
		return tip >= t.Expiry || !isPending && (tip >= w.tip+(w.expiry-w.tip+1)/2 || g.cfg.Pool.Dropped(t.ID()) != nil)
	}
	record, err := g.cfg.App.Results(immediately, place.Height)
	return err == nil && record.Result(place.Index).Code != 0
}
