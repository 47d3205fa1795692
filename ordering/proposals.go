package ordering

import (
	"context"
	"errors"
	"maps"
	"time"

	"grapevine/block"
	"grapevine/chain"
	"grapevine/genesis"
	"grapevine/ordering/internal/valid"
)

// check is a running check of a proposed block.
type check struct {
	height uint64
	header *block.Header // nil: only the ID is known
	began  time.Time
	cancel context.CancelFunc
}

// bodyResult is the result of a check.
type bodyResult struct {
	id     block.ID
	height uint64       // of the check
	block  *valid.Block // nil if there is an error
	err    error
}

// beginCheck waits for a proposed block and for its parent, and validates it. The member gets the result.
func (r *Replica) beginCheck(ctx context.Context, id block.ID, c check, fetch func(context.Context) (*block.Block, error), validate valid.Checker) {
	ctx, c.cancel = context.WithCancel(ctx)
	c.began = time.Now()
	r.checks[id] = c
	r.tasks.Go(func() {
		defer c.cancel()
		var checked *valid.Block
		b, err := fetch(ctx)
		if err == nil {
			checked, err = r.checkOnParent(ctx, b, validate)
		}
		if ctx.Err() != nil { // the error is not the block's
			return
		}
		select {
		case r.results <- bodyResult{id, c.height, checked, err}:
		case <-ctx.Done():
		}
	})
}

// endCheck reports whether the result of a check is still of use, and if so removes the check. It is not if a block is sealed at that
// height, or the set has ended.
func (r *Replica) endCheck(result bodyResult) bool {
	c, running := r.checks[result.id]
	if !running || c.height != result.height || r.cfg.State().Tip.Height >= c.height {
		return false
	}
	delete(r.checks, result.id)
	return true
}

func (r *Replica) logInvalid(height uint64, orderer block.PublicKey, err error) {
	r.cfg.Logger.Warn("an orderer proposed an invalid block", "height", height, "orderer", genesis.PeerID(orderer), "err", err)
}

// checkOnParent checks a block as soon as the ledger has its parent, and can check it.
func (r *Replica) checkOnParent(ctx context.Context, b *block.Block, validate valid.Checker) (*valid.Block, error) {
	for {
		advanced := r.cfg.Advanced()
		var poll <-chan time.Time
		if r.cfg.State().Tip.Height+1 >= b.Height {
			if r.cfg.State().Rules().IsRecovery(&b.Header) { // Ledger.Check, which may be ReplicaConfig.Check, accepts it
				return nil, errors.New("its producer is an administrator, and no orderer")
			}
			if r.cfg.CanCheck() == nil {
				// The check may find this peer's own ledger damaged, which is no fault of the block.
				if checked, err := validate.Proposed(b); err == nil || r.cfg.CanCheck() == nil {
					return checked, err
				}
			}
			poll = time.After(quorumPollInterval)
		}
		select {
		case <-poll:
		case <-advanced:
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}

// cancelChecks ends the running checks that match.
func (r *Replica) cancelChecks(matches func(block.ID, check) bool) {
	for id, c := range r.checks {
		if matches(id, c) {
			c.cancel()
			delete(r.checks, id)
		}
	}
}

// forget ends the checks of blocks up to a height, and deletes the proposed ones.
func (r *Replica) forget(height uint64) {
	r.cancelChecks(func(_ block.ID, c check) bool { return c.height <= height })
	maps.DeleteFunc(r.proposed, func(_ block.ID, b *block.Block) bool { return b.Height <= height })
}

// nextDraft returns a new signed block on top of the ledger, or nil if there are too few transactions yet.
func (r *Replica) nextDraft(ctx context.Context, now time.Time, state *chain.State) (*valid.Block, error) {
	if r.cfg.CanCheck() != nil {
		return nil, nil
	}
	r.drafter.setRules(state.Rules())
	b, err := r.drafter.next(now, state)
	if err != nil {
		return nil, r.draftFailed(ctx, state.Tip, err)
	}
	return b, nil
}

// maxCommitTime is how long the ledger may take to publish a block that its checks already know.
const maxCommitTime = time.Second

// draftFailed returns the error of a draft on a parent, or nil if the ledger has appended another leader's block meanwhile.
func (r *Replica) draftFailed(ctx context.Context, parent block.Tip, err error) error {
	timeout := time.After(maxCommitTime)
	for {
		advanced := r.cfg.Advanced()
		if r.cfg.State().Tip != parent {
			return nil
		}
		select {
		case <-advanced:
		case <-timeout:
			return err
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

// spread sends a proposed block to all peers.
func (r *Replica) spread(ctx context.Context, b *block.Block) {
	r.tasks.Go(func() {
		if err := r.blocks.Spread(ctx, b); err != nil && ctx.Err() == nil {
			r.cfg.Logger.Error("cannot propose a block", "height", b.Height, "id", b.ID(), "err", err)
		}
	})
}
