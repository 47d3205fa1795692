package execution

import (
	"cmp"
	"context"
	"sync"

	"grapevine/app"
)

// retention is what the application needs of the ledger.
type retention struct {
	mu   sync.Mutex
	from uint64 // the height of the oldest block; 0: all blocks that the ledger has, since the state is not known
}

// NeededFrom returns the height from which on no block may be pruned.
func (r *Runner) NeededFrom() uint64 {
	r.retention.mu.Lock()
	defer r.retention.mu.Unlock()
	return r.retention.from
}

// updateRetention changes what the application needs, and tells the ledger. No other code calls Ledger.Retain.
//
// The ledger keeps the needed blocks, and fetches those that it lacks. If no peer has its next block any more, it can continue only by
// discarding all its blocks. It may do that only while a snapshot on this disk replaces them.
func (r *Runner) updateRetention(change func(from uint64) uint64) {
	r.retention.mu.Lock()
	defer r.retention.mu.Unlock()
	r.retention.from = change(r.retention.from)

	retained := cmp.Or(r.retention.from, r.cfg.Ledger.Base())
	if keeper := r.snapshots.Keeper; keeper != nil && keeper.HoldsReplacement() {
		retained = 0 // NeededFrom still limits pruning
	}
	r.cfg.Ledger.Retain(retained)
}

// refreshRetention follows changes of the ledger and of the snapshots.
func (r *Runner) refreshRetention() { r.updateRetention(func(from uint64) uint64 { return from }) }

// retain records that the application needs the blocks from a height on.
func (r *Runner) retain(height uint64) { r.updateRetention(func(uint64) uint64 { return height }) }

// retainAll stops pruning. The ledger continues to fetch the older blocks that it was asked for.
func (r *Runner) retainAll() {
	r.updateRetention(func(from uint64) uint64 {
		if from < r.cfg.Ledger.Base() {
			return from
		}
		return 0
	})
}

// Fetch makes the ledger fetch the blocks from a height on, and keep all that it has.
func (r *Runner) Fetch(height uint64) {
	r.updateRetention(func(uint64) uint64 { return min(height, r.cfg.Ledger.Base()) })
}

// firstNeeded returns the height of the oldest block that a state needs. That is below the ledger's first block only if the application
// needs it now, since the ledger then fetches it.
func (r *Runner) firstNeeded(state app.State) uint64 {
	durable := min(state.Durable, state.Height)
	if durable == 0 && r.isCaptured() { // it restarts from a snapshot, whose blocks the node keeps
		durable = state.Height
	}
	return min(max(durable+1, r.cfg.Ledger.Base()), state.Height+1)
}

// ReleaseBlocks asks the application which blocks it needs, so that a node with a full disk can prune before Run. It waits for the
// application until ctx is done.
func (r *Runner) ReleaseBlocks(ctx context.Context) error {
	state, err := r.info(ctx)
	for err != nil {
		sleep(ctx, infoInterval)
		if ctx.Err() != nil {
			return err
		}
		state, err = r.info(ctx)
	}

	switch {
	case r.marker.read().covers(state.Height): // a snapshot that has failed replaces nothing
	case state.Height == 0 && r.restoresAfterReset():
		r.retain(r.snapshots.Keeper.NewestCertified())
	default:
		if err := r.verify(ctx, state); err != nil {
			return err
		}
		r.retain(r.firstNeeded(state))
	}
	return nil
}
