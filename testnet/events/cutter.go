package events

import (
	"cmp"
	"time"

	"grapevine/block"
	"grapevine/ordering"
)

// cutter decides when an orderer cuts a block of users' transactions, with a node's cores and its default sizes.
type cutter struct {
	timed  *ordering.Cutter
	settle time.Duration // see ordering.CutterConfig
	maxTxs int           // of a full block
	next   time.Time     // when to decide again; zero: never
}

func newCutter(w *world, p *peer) *cutter {
	c := &cutter{maxTxs: min(ordering.DefaultMaxTxs, ordering.DefaultPreferredBytes/int(w.plan.Load.TxSize))}
	timeout := cmp.Or(w.plan.Settings.BlockTimeout.D(), ordering.DefaultTimeout)
	c.settle = min(timeout/3, ordering.DefaultTimeout)
	c.timed = ordering.NewCutter(ordering.CutterConfig{Timeout: timeout, Settle: c.settle, MaxTxs: c.maxTxs})
	return c
}

// cut returns the next block if it is due, without its ID and its description. It may be called only while the peer may propose a block.
func (t *txDriver) cut(w *world) *simBlock {
	c, entries := t.cutter, t.decideTimed(w)
	if len(entries) == 0 {
		return nil
	}
	b := w.newBlock(t.peer, min(len(entries), c.maxTxs))
	b.body = make([]*block.Tx, b.txs)
	for i := range b.body {
		b.body[i] = w.users.txs[entries[i].number].Tx
	}
	return b
}

// decideTimed returns the settled transactions, if they fill a block or the time-out has passed.
func (t *txDriver) decideTimed(w *world) []poolTx {
	c, pool := t.cutter, &t.peer.pool
	settled := pool.arrivedBy(w.now - int64(c.settle))
	c.timed.SetPending(pool.oldest(w), len(settled), len(settled)*int(w.plan.Load.TxSize))
	if c.timed.Cut(w.time()) {
		return settled
	}
	if c.next = c.timed.Deadline(); len(pool.entries) >= c.maxTxs {
		c.next = earliest(c.next, w.timeAt(pool.entries[c.maxTxs-1].at).Add(c.settle))
	}
	return nil
}
