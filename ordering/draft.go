package ordering

import (
	"errors"
	"fmt"
	"time"

	"grapevine/block"
	"grapevine/block/sig"
	"grapevine/chain"
	"grapevine/mempool"
)

// drafter cuts batches of transactions from the pool, and makes signed blocks of them.
type drafter struct {
	key      sig.Key
	pool     *mempool.Pool
	settings CutterConfig
	check    func(*block.Block) error // see SoloConfig.Check

	rules        *chain.Rules // the rules for the next block, as of the last call of setRules
	cutterConfig CutterConfig // settings with defaults, and within the limits of rules
	cutter       *Cutter
	settledAt    time.Time // when the pending transactions will have settled, if a block is due then; zero: none is
}

// newDrafter returns a drafter. It returns an error if the settings are invalid, or exceed limits that can never change. Limits that
// can change only cap the settings: a block may have lowered them, or the ledger may lack the block that has raised them.
func newDrafter(key sig.Key, pool *mempool.Pool, settings CutterConfig, check func(*block.Block) error, r *chain.Rules) (*drafter, error) {
	effective := settings.withDefaults(r.Limits)
	if r.Amendable() {
		effective = settings.clamped(r.Limits)
	}
	if err := effective.validate(r.Limits); err != nil {
		return nil, fmt.Errorf("cutting blocks: %w", err)
	}
	if check == nil {
		check = func(*block.Block) error { return nil }
	}
	d := &drafter{key: key, pool: pool, settings: settings, check: check}
	d.setRules(r)
	return d, nil
}

// setRules sets the rules for the next block. If they have changed, it creates a new cutter.
func (d *drafter) setRules(r *chain.Rules) {
	if r == d.rules {
		return
	}
	d.rules, d.cutterConfig = r, d.settings.clamped(r.Limits)
	d.cutter = NewCutter(d.cutterConfig)
}

// pause makes deadline return zero until the next call of next.
func (d *drafter) pause() {
	d.cutter.SetPending(time.Time{}, 0, 0)
	d.settledAt = time.Time{}
}

// deadline returns the time at which next can return a block, even if no further transaction arrives. It returns zero if no
// transaction is pending.
func (d *drafter) deadline() time.Time {
	at := d.cutter.Deadline()
	if !d.settledAt.IsZero() && (at.IsZero() || d.settledAt.Before(at)) {
		return d.settledAt
	}
	return at
}

// next returns the signed next block of a chain if it is time to cut one, and otherwise nil. The rules must be those of the state.
func (d *drafter) next(now time.Time, state *chain.State) (*block.Block, error) {
	total, totalBytes, oldest := d.pool.Pending()
	arrivedBy := d.latestArrival(now, oldest)
	count, bytes := d.pool.PendingBefore(arrivedBy)
	d.cutter.SetPending(oldest, count, bytes)
	if !d.cutter.Cut(now) {
		if d.cutterConfig.isFull(total, totalBytes) {
			d.settledAt = now.Add(max(d.cutterConfig.Settle, 0))
		}
		return nil, nil
	}
	b, err := d.makeBlock(now, arrivedBy, state)
	if b == nil && count < total { // no block can include the settled transactions, and their time-out has passed: wait for the others
		d.pause()
		d.settledAt = now.Add(max(d.cutterConfig.Settle, 0))
	}
	return b, err
}

// latestArrival returns the latest arrival time of transactions that a block may include now. If the clock
// was set back, this is an hour after the arrival of the oldest transaction, so that a block can include
// the transactions whose arrival times seem to be in the future.
func (d *drafter) latestArrival(now, oldest time.Time) time.Time {
	if d.cutterConfig.clockSetBack(now, oldest) {
		return oldest.Add(time.Hour)
	}
	return now.Add(-d.cutterConfig.Settle)
}

// makeBlock drafts, checks and signs the next block of a chain. The block includes only transactions that
// arrived at the time arrivedBy or earlier. makeBlock returns nil if the pool has no such transactions, or if
// the pool has not processed the tip yet, or had transactions that are committed.
func (d *drafter) makeBlock(now, arrivedBy time.Time, state *chain.State) (*block.Block, error) {
	cfg := d.cutterConfig
	txs := d.pool.Select(arrivedBy, state.Tip.Height+1, cfg.MaxTxs, cfg.PreferredBytes, cfg.AbsoluteBytes)
	if len(txs) == 0 {
		return nil, nil
	}
	unsigned := state.DraftBlock(now.UnixNano(), d.key.Public(), txs)
	txVerified := func(*block.Tx) bool { return true } // the pool has only transactions with verified signatures
	_, err := d.rules.Check(unsigned, chain.Verified{Header: true, Tx: txVerified})
	if err = errors.Join(err, d.check(unsigned)); err != nil {
		if d.pool.DropCommitted(now, txs) { // the change of the pool wakes the orderer
			return nil, nil
		}
		return nil, fmt.Errorf("draft of block %d, which is not signed: %w", unsigned.Height, err)
	}
	return unsigned.WithHeader(d.key.SignHeader(unsigned.Header)), nil
}
