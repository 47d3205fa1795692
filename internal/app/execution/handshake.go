package execution

import (
	"bytes"
	"context"
	"errors"
	"fmt"

	"grapevine/app"
	"grapevine/block"
	"grapevine/internal/app/certificate"
	"grapevine/internal/app/results"
	"grapevine/internal/app/transfer"
	"grapevine/ledger"
)

// synchronize asks the application for its state, and accepts it if it belongs to this chain.
func (r *Runner) synchronize(ctx context.Context) error {
	state, err := r.info(ctx)
	if err != nil && r.marker.read() != nil { // the Cosmos SDK, for example, does not start with some of its stores restored
		return fmt.Errorf("%w; its restore from a snapshot is incomplete, so if it cannot start, reset the application by moving its state aside", err)
	}
	if err != nil {
		return err
	}

	s, _ := r.health.now()
	if isUnchanged := s.started && s.failure == nil && s.height == state.Height && bytes.Equal(s.hash, state.Hash); !isUnchanged {
		return r.connect(ctx, state)
	}

	if err := r.initChain(ctx, state); err != nil { // an empty application may have restarted
		return err
	}
	r.retain(r.firstNeeded(state))
	if s.doubted {
		r.health.dispel()
	}

	releasesNothing := state.Durable == 0 && s.txs > 0 && !r.isCaptured()
	if keep := r.cfg.Ledger.Keep(); keep != (ledger.Keep{}) && releasesNothing && !r.warnedOfKeep {
		r.warnedOfKeep = true
		r.cfg.Logger.Warn("no blocks are deleted, since the application reports no durable height", "keep", keep)
	}
	return nil
}

// info calls Info.
func (r *Runner) info(ctx context.Context) (state app.State, _ error) {
	err := r.call("Info", func() (err error) {
		state, err = r.cfg.App.Info(ctx, r.cfg.Network)
		return err
	})
	r.health.begin("")
	if err != nil && r.contradicted != nil { // an application that holds the refused block fails for that reason
		return state, fmt.Errorf("%w; %w", r.contradicted, err)
	}
	if err != nil {
		return state, err
	}

	if a, ok := r.cfg.App.(Abandoner); ok {
		r.health.setUnanswered(a.Unanswered())
	}
	r.infoHeight = state.Height
	state.Hash = bytes.Clone(state.Hash)
	if state.Height == 0 {
		state.Hash = nil
	}
	return state, nil
}

// connect accepts a state that is new to the runner, or replaces it by a snapshot.
func (r *Runner) connect(ctx context.Context, state app.State) error {
	state, err := r.restoreIfNeeded(ctx, state)
	if err != nil {
		return err
	}

	if err := r.verify(ctx, state); err != nil {
		_, isLack := errors.AsType[lackError](err)
		switch isAhead := state.Height > r.cfg.Ledger.Tip().Height; {
		case isAhead && state.Height == r.cfg.Trust: // a copy, for which the ledger may skip blocks that no neighbour has any more
			r.retain(state.Height + 1)
		case isLack, isAhead && state.Block != block.ID{}:
			r.retain(r.firstNeeded(state))
		}
		return err
	}

	if err := r.marker.remove(); err != nil {
		return err
	}
	r.retain(r.firstNeeded(state))
	if err := r.initChain(ctx, state); err != nil {
		return err
	}
	r.rounds = restoreRounds{}
	r.health.connected(state.Height, state.Hash, r.cfg.Ledger.Tip().Height)

	// A crash may have interrupted this state's snapshot, and an idle chain brings no other.
	if id, err := r.blockID(state.Height); err == nil {
		r.captureIfDue(certificate.State{Height: state.Height, Block: id, Hash: state.Hash})
	}
	return nil
}

// initChain initializes an empty ABCI application, if that had to wait until no snapshot was found.
func (r *Runner) initChain(ctx context.Context, state app.State) error {
	if state.Height > 0 || r.support() != transfer.OwnHeights {
		return nil
	}
	return r.call("Info", func() error { return r.cfg.App.(transfer.Remote).InitChain(ctx, r.cfg.Network) })
}

// verify returns an error unless the application's state is known to follow from the ledger's blocks. The store then has a record of it,
// or a later one, with which the replay is compared.
func (r *Runner) verify(ctx context.Context, state app.State) error {
	if len(state.Hash) > app.MaxHash {
		return errLongHash(state.Hash)
	}
	id, err := r.blockID(state.Height)
	if err != nil {
		return err
	}
	if err := r.refused.load(); err != nil {
		return fmt.Errorf("%w: %s, stop the peer, and run peer reset verdict", err, r.RebuildAdvice())
	}
	if r.refused.height > 0 && state.Height >= r.refused.height {
		return r.verifyAfterRefusal(ctx, state, id)
	}
	if state.Height == 0 {
		if r.cfg.Store.Next() > 0 {
			return nil
		}
		return r.store(ctx, results.AdoptedRecord(0, id, nil)) // so that followsLastRecord applies to block 1
	}
	stored, err := r.cfg.Store.Get(state.Height)
	if err != nil {
		return err
	}
	isStored := stored != nil && bytes.Equal(stored.Hash, state.Hash)
	namesBlock := state.Block != block.ID{}
	switch {
	case namesBlock && state.Block != id && (stored == nil || stored.Block != state.Block):
		return fmt.Errorf("its state belongs to another network or branch: it has executed block %s at height %d, and this chain has %s: "+
			"correct the setting app, or %s", state.Block, state.Height, id, r.RebuildAdvice())
	case namesBlock && state.Block != id, !namesBlock && isStored && stored.Block != id && state.Height != r.cfg.Trust:
		return fmt.Errorf("its state is on a branch that this peer has given up: it has executed block %s at height %d, and the chain now has %s: "+
			"restore an earlier state, or %s", stored.Block, state.Height, id, r.RebuildAdvice())
	case isStored && stored.Block == id, stored == nil && r.precedesKeptRecords(state.Height):
		return nil
	case stored != nil && stored.Block == id && !r.mayReplace(state.Height):
		return fmt.Errorf("its state contradicts this peer's results: it reports the hash %q at height %d, and this peer has got the hash %x for that block: "+
			"if the state is a correct copy, start once with --app-trust %[2]d; otherwise %[4]s",
			hexOf(state.Hash), state.Height, stored.Hash, r.RebuildAdvice())
	case state.Height == r.cfg.Trust, r.followsLastRecord(state.Height):
		return r.adopt(ctx, state, id)
	case namesBlock && stored == nil && r.mayHaveSnapshotAt(state.Height): // a replaced home has lost the marker
		return fmt.Errorf("its state may be partly restored: it is at height %d, where peers may have taken a snapshot, and this peer "+
			"has no record of it: if no restore was interrupted, start once with --app-trust %[1]d; otherwise %s", state.Height, r.RebuildAdvice())
	case namesBlock:
		return r.adopt(ctx, state, id)
	}
	return r.errUnknownState(state, stored)
}

// errUnknownState is the error for a state that names no block, and does not match the record at its height, which may be nil.
func (r *Runner) errUnknownState(state app.State, stored *results.Record) error {
	cause := "this peer has not executed that block"
	if stored != nil {
		cause = fmt.Sprintf("this peer has got the hash %x for that block", stored.Hash)
	}

	condition := "the state is from this network, as after a restore or a copy"
	if r.mayHaveSnapshotAt(state.Height) {
		condition = "the state is from this network, and no restore from a snapshot was interrupted"
	}
	return fmt.Errorf("its state may belong to another network: it is at height %d with the hash %x, and %s: "+
		"if %s, start once with --app-trust %[1]d; otherwise %[5]s",
		state.Height, state.Hash, cause, condition, r.RebuildAdvice())
}

// verifyAfterRefusal is verify for a state that may contain the refused block. Only the operator can vouch for it.
func (r *Runner) verifyAfterRefusal(ctx context.Context, state app.State, id block.ID) error {
	height := r.refused.height
	if state.Height != r.cfg.Trust || state.Block != (block.ID{}) && state.Block != id {
		err := fmt.Errorf("the replay of block %d has contradicted this peer's results, and the application is at height %d: "+
			"%s, and run the program that executed the block first; if its state is correct, start the peer once with --app-trust %[2]d",
			height, state.Height, r.RebuildAdvice())
		return errors.Join(err, r.refused.set(height))
	}
	var err error
	if state.Height > height {
		err = r.adopt(ctx, state, id)
	} else if err = r.store(ctx, results.AdoptedRecord(height, id, state.Hash)); err == nil { // the earlier results are not in doubt
		r.noteReplacement(height)
	}
	if err != nil {
		return err
	}
	return r.refused.set(0)
}

// adopt accepts the application's state although the node has no results for it, and stores its height and hash.
func (r *Runner) adopt(ctx context.Context, state app.State, id block.ID) error {
	r.cfg.Logger.Warn("the application's state is adopted, and the results that led to it are unknown", "height", state.Height, "hash", hexOf(state.Hash))
	if r.replacesResults(state, id) {
		if err := r.store(ctx, results.AdoptedRecord(0, r.cfg.Network.ID, nil)); err != nil {
			return err
		}
		r.noteReplacement(0)
	}
	return r.store(ctx, results.AdoptedRecord(state.Height, id, state.Hash))
}

// replacesResults reports whether an adopted state repairs a replica. All earlier results are then deleted, since nothing shows which
// of them are wrong. A state that is merely ahead of them replaces nothing, and neither does one that a crash explains.
func (r *Runner) replacesResults(state app.State, id block.ID) bool {
	hasDiverged := r.Diverged() != nil
	if state.Height != r.cfg.Trust {
		return hasDiverged && state.Block == id && !r.followsLastRecord(state.Height)
	}

	isDisputed := r.cfg.IsDisputed != nil && r.cfg.IsDisputed()
	hasVerdict := hasDiverged || isDisputed || r.refused.height > 0
	overrulesResults := state.Height < r.cfg.Store.Next()
	return hasVerdict || overrulesResults
}

// followsLastRecord reports whether the node may have been killed after Execute at a height, and before it stored the results. An application
// in another process that applies a block at once is then at that height.
func (r *Runner) followsLastRecord(height uint64) bool {
	last, _ := r.cfg.Store.Get(height - 1)
	parent, err := r.blockID(height - 1)
	return r.cfg.Store.Next() == height && last != nil && err == nil && last.Block == parent
}

// blockID returns the ID of the block at a height, if the ledger has all blocks after it.
func (r *Runner) blockID(height uint64) (block.ID, error) {
	tip := r.cfg.Ledger.Tip()
	switch {
	case height > tip.Height:
		return block.ID{}, fmt.Errorf("it is ahead of the ledger: its state is at height %d, and the chain ends at %d: "+
			"wait if this peer is catching up; if the state is a copy and no neighbour has the next block, start once with --app-trust %[1]d; "+
			"if the state belongs to another network or branch, %[3]s", height, tip.Height, r.RebuildAdvice())
	case height == tip.Height:
		return tip.ID, nil
	}
	next, err := r.cfg.Ledger.Header(height + 1)
	if errors.Is(err, ledger.ErrNotFound) || height+1 < r.cfg.Ledger.Base() {
		return block.ID{}, r.lacksBlocks(height + 1)
	}
	return next.Parent, err
}

// lackError means that the ledger does not have the application's next block.
type lackError struct{ error }

func (r *Runner) lacksBlocks(height uint64) error {
	remedy := "no neighbour is sending older blocks: put the application's state back, or give it a copy of another peer's state; " +
		"or import an archive (peer ledger import), or connect a peer that keeps the blocks (bootstrap); " +
		"if this peer has deleted them (keep) and another still has them, stop this one and move its ledger away (peer ledger reset)"
	if progress := r.cfg.Backfill(); progress != "" {
		remedy = progress
	}
	if err := r.rounds.err; err != nil {
		remedy = err.Error() + "; " + remedy
	} else if r.restoresAfterReset() {
		remedy = r.RebuildAdvice() + "; or else: " + remedy
	}
	return lackError{fmt.Errorf("it needs the blocks from height %d on, and the ledger begins at %d; %s", height, r.cfg.Ledger.Base(), remedy)}
}
