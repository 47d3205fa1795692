package events

import (
	"time"

	"grapevine/block"
	"grapevine/dissemination/deadline"
	"grapevine/genesis"
	"grapevine/internal/ordering/cutting"
	"grapevine/ordering"
)

// The sizes of blocks with a node's default settings and the default rules.
var (
	fullBlock    = cutting.Size{Txs: ordering.DefaultMaxTxs, Bytes: ordering.DefaultPreferredBytes}
	largestBlock = cutting.Size{Txs: genesis.DefaultMaxBlockTxs, Bytes: genesis.DefaultMaxBodyBytes}
)

// cutter decides when an orderer cuts a block of users' transactions, with a node's cores and its default sizes.
type cutter struct {
	adaptive cutting.Core
	timed    *ordering.Cutter // nil: the scenario has no block_timeout
	settle   time.Duration    // of timed: see ordering.CutterConfig
	maxTxs   int              // of a full block
	maxBytes int              // of the next block, unless it has one transaction
	next     time.Time        // when to decide again; zero: never
}

func newCutter(w *world, p *peer) *cutter {
	c := &cutter{maxBytes: largestBlock.Bytes, maxTxs: min(fullBlock.Txs, fullBlock.Bytes/int(w.plan.Load.TxSize))}
	if timeout := w.plan.Settings.BlockTimeout.D(); timeout > 0 {
		c.settle = cutting.TimedSettle(timeout)
		c.timed = ordering.NewCutter(ordering.CutterConfig{Timeout: timeout, Settle: c.settle, MaxTxs: c.maxTxs})
	}
	c.appended(w, p)
	return c
}

// appended records the tip of the orderer's ledger.
func (c *cutter) appended(w *world, p *peer) {
	c.adaptive.Appended(w.time(), p.tip, genesis.NewMaxLifetime)
}

// room returns how many transactions the next block may have.
func (c *cutter) room(w *world) int {
	limit := c.adaptive.Limit(fullBlock, largestBlock)
	bytes := min(limit.Bytes, c.maxBytes)
	return min(limit.Txs, max(bytes/int(w.plan.Load.TxSize), 1))
}

// cut returns the next block if it is due, without its ID and its description. It may be called only while the peer may propose a block.
// Unless decided is nil, the block follows that one, which the ledger lacks.
func (t *txDriver) cut(w *world, decided *simBlock) *simBlock {
	c := t.cutter
	var entries []poolTx
	if c.timed == nil {
		entries = t.decideAdaptive(w, decided)
	} else if decided == nil {
		entries = t.decideTimed(w)
	}
	if len(entries) == 0 {
		return nil
	}
	b := w.newBlock(t.peer, min(len(entries), c.room(w)))
	if decided != nil {
		b.height, b.parent = decided.height+1, decided.id
	}
	b.body = make([]*block.Tx, b.txs)
	for i := range b.body {
		b.body[i] = w.users.txs[entries[i].number].Tx
	}
	c.adaptive.Cut(w.time(), b.height, b.txs, b.bytes)
	return b
}

// decideAdaptive returns the transactions that a block may have now, if the network is ready for one.
func (t *txDriver) decideAdaptive(w *world, decided *simBlock) []poolTx {
	c, pool, now := t.cutter, t.peer.pool.without(decided), w.time()
	if len(pool.entries) == 0 {
		return nil
	}
	network := t.core.Network(now)
	settle := c.adaptive.Settle(pool.oldest(w), network)
	settled := pool.arrivedBy(w.now - int64(settle))
	pending := cutting.Pending{Txs: len(settled), Bytes: len(settled) * int(w.plan.Load.TxSize), Full: len(settled) >= c.maxTxs, Early: decided != nil}
	if pending.Early {
		pending.Full = len(settled) >= c.room(w)
	}
	d := c.adaptive.Decide(now, pending, network)
	if d.Poll {
		t.core.PollAll(now)
	}
	if d.Cut {
		return settled
	}
	if c.next = d.Next; len(settled) < len(pool.entries) {
		c.next = deadline.Earliest(c.next, w.timeAt(pool.entries[len(settled)].at).Add(settle))
	}
	return nil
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
		c.next = deadline.Earliest(c.next, w.timeAt(pool.entries[c.maxTxs-1].at).Add(c.settle))
	}
	return nil
}
