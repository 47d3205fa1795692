package dissemination

import (
	"time"

	"grapevine/block"
)

// watchPool reports each of the given transactions to the core as soon as it is in the pool. Transactions that are in
// the pool already are reported at once.
func (l *loop) watchPool(now time.Time, txs []block.ID) {
	watched := make(map[block.ID]bool, len(txs))
	for _, id := range txs {
		watched[id] = true
	}
	// The pool is searched only after watchedTxs is set. So a transaction that arrives meanwhile may be reported twice,
	// but is never missed.
	l.inflow.watchedTxs.Store(&watched)
	for id := range watched {
		if at, _, ok := l.cfg.Pool.Arrived(id); ok {
			l.core.Pooled(now, id, at)
		}
	}
}

// reportPooled reports watched transactions to the core after they have entered the pool. It is safe for concurrent
// use, and never blocks. If the loop's queue is full, the next watchPool finds the transactions.
func (f *inflow) reportPooled(txs ...*block.Tx) {
	watched := f.watchedTxs.Load()
	if watched == nil || len(*watched) == 0 {
		return
	}
	for _, t := range txs {
		if id, at := t.ID(), time.Now(); (*watched)[id] {
			f.tryPost(func(l *loop, now time.Time) { l.core.Pooled(now, id, at) })
		}
	}
}

// WatchTxs sets the transactions, at most message.MaxWatchedTxs, whose arrival in pools is reported. Neighbours
// report arrivals in their own pools while WatchArrivals is on.
func (d *Driver) WatchTxs(txs []block.ID) {
	d.post(func(l *loop, now time.Time) { l.core.WatchTxs(now, txs) })
}
