package ordering

import (
	"fmt"
	"time"

	"grapevine/block"
	"grapevine/block/sig"
	"grapevine/chain"
	"grapevine/internal/ordering/cutting"
	"grapevine/mempool"
	"grapevine/ordering/internal/valid"
)

// drafter cuts batches of transactions from the pool, and makes signed blocks of them.
type drafter struct {
	spacedSchedule
	key      sig.Key
	pool     *mempool.Pool
	settings CutterConfig
	check    valid.Checker
	maxBytes int // limits a block, but not the size at which a block is due; zero: no limit
	gauge    throughputGauge

	rules        *chain.Rules // the rules for the next block, as of the last call of setRules
	cutterConfig CutterConfig // settings with defaults, and within the limits of rules
}

// newDrafter returns a drafter. It returns an error if the settings are invalid, or exceed limits that can never
// change. Limits that can change only cap the settings: a block may have lowered them, or the ledger may lack the block
// that has raised them.
func newDrafter(
	key sig.Key, pool *mempool.Pool, settings CutterConfig, when schedule, check func(*block.Block) error, r *chain.Rules,
) (*drafter, error) {
	effective := settings.withDefaults(r.Limits)
	if r.Amendable() {
		effective = settings.clamped(r.Limits)
	}
	if err := effective.validate(r.Limits); err != nil {
		return nil, fmt.Errorf("cutting blocks: %w", err)
	}

	d := &drafter{spacedSchedule: spacedSchedule{schedule: when}, key: key, pool: pool, settings: settings, check: check}
	if check == nil {
		d.check = d.checkAlone
	}
	d.setRules(r)
	return d, nil
}

// fromPool is what need not be verified of a draft: it is not signed yet, and the pool has only transactions with
// verified signatures.
var fromPool = chain.Verified{Header: true, Tx: func(*block.Tx) bool { return true }}

// checkAlone checks a draft for an orderer that has no ledger to ask.
func (d *drafter) checkAlone(b *block.Block) error {
	_, err := d.rules.Check(b, fromPool)
	return err
}

// setRules sets the rules for the next block.
func (d *drafter) setRules(r *chain.Rules) {
	if r != d.rules {
		d.rules = r
		d.cutterConfig = d.settings.clamped(r.Limits)
	}
}

// largest returns the size to which blocks may grow: the operator's settings, or else the network's limits.
func (d *drafter) largest() cutting.Size {
	size := cutting.Size{Txs: d.rules.Limits.MaxBlockTxs, Bytes: d.cutterConfig.AbsoluteBytes}
	if d.settings.MaxTxs != 0 {
		size.Txs = d.cutterConfig.MaxTxs
	}
	if d.settings.PreferredBytes != 0 {
		size.Bytes = d.cutterConfig.PreferredBytes
	}
	return size
}

// limited returns the configuration with the limits on the next block in place of the size of a full one.
func (d *drafter) limited() CutterConfig {
	cfg := d.cutterConfig
	full := cutting.Size{Txs: cfg.MaxTxs, Bytes: cfg.PreferredBytes}
	limit := d.limit(full, d.largest())

	cfg.MaxTxs = limit.Txs
	cfg.PreferredBytes = limit.Bytes
	if d.maxBytes > 0 {
		cfg.PreferredBytes = min(cfg.PreferredBytes, d.maxBytes)
	}
	return cfg
}

// next returns the signed next block of a chain if it is time to cut one, and otherwise nil. The rules must be those of
// the state.
func (d *drafter) next(now time.Time, state *chain.State) (*valid.Block, error) {
	d.follow(now, state)
	arrivedBy, isDue := d.due(now, d.cutterConfig, nil)
	if !isDue {
		return nil, nil
	}

	// The status names the bottleneck by comparing the block with what was waiting for it.
	var pending cutting.Size
	pending.Txs, pending.Bytes, _ = d.pool.Selectable(arrivedBy)
	lacksGas := d.pool.ExceedsMaxGas(arrivedBy)

	b, err := d.makeBlock(now, arrivedBy, state)
	if b.Block() != nil {
		d.gauge.noteBottleneck(now, d.bottleneck(b.Block(), pending, lacksGas))
	}
	d.made(now, b.Block())
	return b, err
}

// makeBlock drafts, checks and signs the next block of a chain. The block includes only transactions that
// arrived by the time arrivedBy, unless that is zero. makeBlock returns nil if the pool has no such transactions, or if
// the pool has not processed the tip yet, or had transactions that are committed.
func (d *drafter) makeBlock(now, arrivedBy time.Time, state *chain.State) (*valid.Block, error) {
	cfg := d.limited()
	txs := d.pool.Select(arrivedBy, state.Tip.Height+1, cfg.MaxTxs, cfg.PreferredBytes, cfg.AbsoluteBytes)
	if len(txs) == 0 {
		return nil, nil
	}

	// Draft signs only after the complete check: an orderer's own blocks are no exception.
	unsigned := state.DraftBlock(now.UnixNano(), d.key.Public(), txs)
	b, err := d.check.Draft(unsigned, d.key.SignHeader)
	if err != nil {
		// The ledger may have learnt of an old block only after its transactions were pooled. That is no failure: their
		// removal changes the pool, which wakes the orderer for another draft.
		hadCommitted := d.pool.DropCommitted(now, txs)
		if hadCommitted {
			return nil, nil
		}
		return nil, fmt.Errorf("draft of block %d, which is not signed: %w", unsigned.Height, err)
	}
	return b, nil
}
