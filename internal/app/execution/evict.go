package execution

import (
	"context"
	"maps"
	"slices"
	"time"

	"grapevine/block"
	"grapevine/internal/app/results"
)

// evict lets a Foreign application drop the accepted transactions that end with an executed block, and have not succeeded. It may keep
// them in a pool of its own, as the Cosmos SDK does with mempool.max-txs, and refuse all clients once that is full. ABCI has no call for
// this, but a failed recheck does it. One that passes is counted, and so fails the second time. The Commit that follows resets that count.
func (r *Runner) evict(ctx context.Context, b *block.Block, record *results.Record) {
	if r.checkState() == 0 {
		return
	}
	txs := r.checked.takeUnsuccessful(b, record)
	defer r.gate.afterRechecks(time.Now())
	for range 2 {
		var kept []*block.Tx
		for unit := range slices.Chunk(txs, checkUnit) {
			if ctx.Err() != nil { // the block needs the time that is left
				return
			}
			r.health.begin("Check")
			list, err := r.callCheck(r.cfg.App.(Foreign).Recheck, unit)
			if err != nil { // only Info restores the connection, after the Commit
				return
			}
			for i, t := range unit {
				if list[i].Code == 0 {
					kept = append(kept, t)
				}
			}
		}
		txs = kept
	}
}

// takeUnsuccessful returns the transactions that Check has accepted, and that have failed in a block, expire with it, or are not pooled.
// It returns each only once: a recheck that ends the application or hangs would otherwise interrupt every repetition of the block.
func (c *checked) takeUnsuccessful(b *block.Block, record *results.Record) (txs []*block.Tx) {
	c.mu.Lock()
	defer c.mu.Unlock()
	hasFailed := map[*pendingTx]bool{} // of those in the block
	for i, t := range b.Txs {
		if p := c.byID[t.ID()]; p != nil {
			hasFailed[p] = record.Result(i).Code != 0
		}
	}
	for _, p := range c.pending {
		if failed, isInBlock := hasFailed[p]; p.tx != nil && p.passed && (failed || !isInBlock && p.tx.Expiry <= b.Height) {
			txs, p.passed = append(txs, p.tx), false
		}
	}
	txs, c.unpooled = slices.AppendSeq(txs, maps.Values(c.unpooled)), nil
	return txs
}
