package execution

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"grapevine/app"
	"grapevine/block"
	"grapevine/internal/app/certificate"
	"grapevine/internal/app/results"
	"grapevine/internal/app/snapshots"
	"grapevine/internal/app/transfer"
)

// restorePause is the time between two rounds of attempts to restore. Each asks other peers, and may read whole snapshots.
const restorePause = 3 * time.Second

// restoreRounds has the failed attempts since a state was last accepted. A round tries each snapshot, the best first.
type restoreRounds struct {
	failed      []block.ID // the snapshots that this round has given up
	failure     error      // of the first of them
	interrupted block.ID   // the last snapshot during which the application has ended

	err   error // why the last round has failed
	ended time.Time
}

// restoreIfNeeded replaces the state that Info has reported by a snapshot, if it needs one. It returns the state to continue with.
// Without a snapshot that is a whole state, which a replay may advance.
func (r *Runner) restoreIfNeeded(ctx context.Context, state app.State) (app.State, error) {
	isTrusted := state.Height > 0 && state.Height == r.cfg.Trust
	mayBePartial := r.marker.read().covers(state.Height) && !isTrusted

	// The operator has taken the steps of replayAdvice.
	if mayBePartial && state.Height == 0 && r.snapshots.PrefersReplay && r.snapshots.Keeper.IsEmpty() {
		return state, nil
	}

	switch takes := r.takesSnapshot(state); {
	case takes && r.needsSnapshot(state):
	case !mayBePartial:
		return state, nil
	case state.Height > 0:
		return state, r.errMayBePartial(state.Height)
	case !takes:
		return state, r.errIncomplete(errors.New("it cannot take a snapshot"))
	}

	if time.Since(r.rounds.ended) >= restorePause {
		var err error
		if state, err = r.continueRound(ctx, state, mayBePartial); err != nil {
			return state, err
		}
	}

	if r.marker.read().covers(state.Height) {
		return state, r.errIncomplete(r.rounds.err)
	}
	return state, nil
}

// takesSnapshot reports whether the application can restore a snapshot in a state.
func (r *Runner) takesSnapshot(state app.State) bool {
	if r.support() == transfer.OwnHeights {
		return state.Height == 0
	}
	return r.support() == transfer.OnRequest
}

// needsSnapshot reports whether a state is to be replaced. Only an empty one is, or one that this peer has computed and cannot advance.
// Any other may be another network's, or the evidence of a divergence.
func (r *Runner) needsSnapshot(state app.State) bool {
	lacksNextBlock := state.Height+1 < r.cfg.Ledger.Base()
	if state.Height == 0 {
		return lacksNextBlock || !r.snapshots.PrefersReplay
	}

	isInDoubt := r.Diverged() != nil || r.snapshots.Keeper.Distrust() != nil
	if !lacksNextBlock || isInDoubt {
		return false
	}

	stored, _ := r.cfg.Store.Get(state.Height) // a damaged record proves nothing
	return stored != nil && isState(state, certificate.State{Height: stored.Height, Block: stored.Block, Hash: stored.Hash})
}

// isState reports whether Info has reported a certain state.
func isState(reported app.State, want certificate.State) bool {
	hasBlock := reported.Block == want.Block || reported.Block == block.ID{}
	return reported.Height == want.Height && bytes.Equal(reported.Hash, want.Hash) && hasBlock
}

// continueRound tries snapshots until one is restored or none is left, and returns the application's state afterwards. After an
// error, the next call continues the round.
func (r *Runner) continueRound(ctx context.Context, state app.State, mayBePartial bool) (app.State, error) {
	r.retainAll()
	r.health.suspend(Progress("the peer looks for a snapshot"))
	need := r.needOf(state, mayBePartial)

	for {
		need.Rejected = r.rounds.failed
		snapshot, err := r.snapshots.Keeper.Find(ctx, need)
		if _, isTooEarly := errors.AsType[Progress](err); isTooEarly || ctx.Err() != nil {
			return state, cmp.Or(err, ctx.Err())
		}

		// A search takes long, and the operator may have put a state back meanwhile.
		current, infoErr := r.info(ctx)
		if infoErr != nil || current.Height != state.Height || !bytes.Equal(current.Hash, state.Hash) {
			return state, errRestarted
		}
		if err != nil {
			r.rounds.end(err)
			return state, r.marker.removeIfEmpty(ctx, state)
		}

		wasWhole := r.marker.read() == nil
		restored, err := r.restore(ctx, state, snapshot)
		if err == nil {
			return restored, nil
		}
		if ctx.Err() != nil {
			return state, err
		}
		if state, err = r.afterFailure(ctx, snapshot, err, wasWhole); err != nil {
			return state, err
		}
	}
}

const errRestarted = Progress("the application has restarted")

// needOf describes the snapshot that can replace a state.
func (r *Runner) needOf(state app.State, mayBePartial bool) Need {
	need := Need{Above: state.Height, Support: r.support(), IsRepeated: mayBePartial, Report: r.reportProgress}
	if mayBePartial {
		need.Above = 0
	}
	if r.cfg.Trust > need.Above { // a corrected program has to execute that block, and later snapshots have the fault
		need.Below = r.cfg.Trust
	}
	return need
}

// afterFailure records a failed attempt. It returns the state that the attempt has left, if that is at height 0.
// WasWhole means that there was no marker before the attempt.
func (r *Runner) afterFailure(ctx context.Context, snapshot *snapshots.Snapshot, failure error, wasWhole bool) (app.State, error) {
	if wasWhole && errors.Is(failure, transfer.ErrRejected) {
		if err := r.marker.remove(); err != nil {
			return app.State{}, err
		}
	}
	state, err := r.info(ctx)

	// If the application has ended, somebody may have killed it. Only a repetition points to the snapshot.
	if err != nil && r.rounds.interrupted != snapshot.Hash {
		r.rounds.interrupted = snapshot.Hash
		return state, failure
	}

	r.rounds.failed = append(r.rounds.failed, snapshot.Hash)
	r.rounds.failure = cmp.Or(r.rounds.failure, failure)

	// An ABCI application also refuses a good snapshot if it holds chunks of an earlier attempt.
	holdsChunks := r.support() == transfer.OwnHeights && wasWhole && !errors.Is(failure, transfer.ErrRejected)
	hasState := err == nil && state.Height > 0
	r.snapshots.Keeper.NotRestored(snapshot, failure, holdsChunks || hasState)

	if err != nil || hasState || !r.takesSnapshot(state) {
		return state, failure
	}
	return state, nil
}

// end ends a round, given why it has found no further snapshot.
func (rounds *restoreRounds) end(notFound error) {
	err := notFound
	if rounds.failure != nil { // notFound may have the remedy for a snapshot that the application could read
		err = fmt.Errorf("%w; besides, %w", rounds.failure, notFound)
	}
	*rounds = restoreRounds{err: err, ended: time.Now()}
}

// lastFailure returns why this round or the last one has failed, or nil.
func (rounds *restoreRounds) lastFailure() error { return cmp.Or(rounds.failure, rounds.err) }

// reportProgress shows how far a restore is. A repeated attempt must not hide the remedy for the last one.
func (r *Runner) reportProgress(p Progress) {
	last := r.rounds.lastFailure()
	if last != nil {
		p += Progress("; the last attempt: " + last.Error())
	}
	r.health.progress(p)
}

// restore replaces a state by a snapshot, and checks and records the result.
func (r *Runner) restore(ctx context.Context, old app.State, snapshot *snapshots.Snapshot) (app.State, error) {
	r.reportProgress("it waits for the Write of an earlier snapshot: restart the application unless that returns")
	r.captures.end()

	begun := time.Now()
	if err := r.marker.addAttempt(ctx, old.Height, snapshot.Height()); err != nil {
		return app.State{}, err
	}
	if err := r.apply(ctx, snapshot); err != nil {
		return app.State{}, fmt.Errorf("restoring the snapshot at height %d: %w", snapshot.Height(), err)
	}

	want := snapshot.Manifest.State
	state, err := r.info(ctx)
	if err != nil {
		return state, err
	}
	if !isState(state, want) {
		return state, fmt.Errorf("it reports height %d and the hash %q after restoring the snapshot of height %d with the hash %x: "+
			"correct the program, whose snapshots must include both", state.Height, hexOf(state.Hash), want.Height, want.Hash)
	}

	if err := r.recordRestored(ctx, want); err != nil {
		return state, err
	}
	r.snapshots.Keeper.Restored(snapshot)
	r.cfg.Logger.Info("state restored", "height", want.Height, "manifest", snapshot.Hash, "took", time.Since(begun).Round(time.Millisecond))
	return state, r.marker.remove()
}

// apply passes the chunks to the application.
func (r *Runner) apply(ctx context.Context, snapshot *snapshots.Snapshot) error {
	m := snapshot.Manifest
	report := func(done int) {
		r.reportProgress(Progress(fmt.Sprintf("it restores the snapshot at height %d, and has %d of %d chunks", m.State.Height, done, len(m.Chunks))))
	}
	report(0)

	var buffer []byte
	chunks := func(index int) (_ []byte, err error) {
		if err := ctx.Err(); err != nil {
			return nil, err
		}
		report(index + 1)
		buffer, err = snapshot.ReadChunk(index, buffer)
		return buffer, err
	}

	if r.support() == transfer.OwnHeights {
		listed := transfer.Listed{Height: m.State.Height, Chunks: len(m.Chunks), Descriptor: m.Descriptor}
		return r.cfg.App.(transfer.Remote).Apply(ctx, listed, m.State.Hash, chunks)
	}
	return transfer.Join(len(m.Chunks), chunks, func(stream io.Reader) error {
		return protect("Restore", func() error { return r.cfg.App.(app.Snapshotter).Restore(ctx, stream) })
	})
}

// recordRestored makes the stored results agree with a restored state. They all go if they are in doubt, since nothing shows which
// of them are wrong.
func (r *Runner) recordRestored(ctx context.Context, state certificate.State) error {
	stored, err := r.cfg.Store.Get(state.Height)
	if err := errors.Join(err, r.refused.load(), r.calls.Err()); err != nil {
		return err
	}
	if r.refused.height <= state.Height { // the block will not be replayed
		if err := r.refused.set(0); err != nil {
			return err
		}
	}

	hasRecord := stored != nil && stored.Block == state.Block
	isContradicted := hasRecord && !bytes.Equal(stored.Hash, state.Hash)
	switch {
	case isContradicted || r.Diverged() != nil:
		if err := r.store(ctx, results.AdoptedRecord(0, r.cfg.Network.ID, nil)); err != nil {
			return err
		}
		r.noteReplacement(block.MaxHeight) // at a height that ends no verdict: the program may be as wrong as before
	case hasRecord, stored == nil && r.precedesKeptRecords(state.Height):
		return nil
	}
	return r.store(ctx, results.AdoptedRecord(state.Height, state.Block, state.Hash))
}

// mayHaveSnapshotAt reports whether a restore can have led to a height. An ABCI application chooses the heights of its snapshots.
func (r *Runner) mayHaveSnapshotAt(height uint64) bool {
	if !r.restoresAfterReset() {
		return false
	}
	return r.support() == transfer.OwnHeights || r.snapshots.Keeper.MayBeginPeriod(height)
}
