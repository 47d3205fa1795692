package execution

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"grapevine/app"
	"grapevine/block"
	"grapevine/durable"
	"grapevine/internal/app/certificate"
	"grapevine/internal/app/results"
	"grapevine/internal/app/snapshots"
	"grapevine/internal/app/transfer"
	"grapevine/internal/files/diskwatch"
)

// restorePause is the time between two attempts to restore. Each asks other peers, and may read a whole snapshot.
const restorePause = 3 * time.Second

// restoreAttempt is the last attempt to restore, if that has failed and no state has been accepted since.
type restoreAttempt struct {
	err   error
	ended time.Time
}

// restoreIfNeeded replaces the state that Info has reported by a snapshot, if it needs one. It returns the state to continue with.
// Without a snapshot that is the same state, which a replay may advance.
func (r *Runner) restoreIfNeeded(ctx context.Context, state app.State) (app.State, error) {
	isInterrupted := r.hasMarker()
	isTrusted := state.Height > 0 && state.Height == r.cfg.Trust
	isReplaceable := r.support() == transfer.OnRequest || r.support() == transfer.OwnHeights && state.Height == 0
	switch {
	case isInterrupted && isTrusted:
		return state, r.removeMarker()
	case isInterrupted && !isReplaceable:
		return state, r.errInterrupted(fmt.Errorf("it reports height %d, and cannot take a snapshot", state.Height))
	case !isInterrupted && (!isReplaceable || !r.needsSnapshot(state)):
		return state, nil
	}

	if time.Since(r.lastRestore.ended) >= restorePause {
		restored, err := r.restoreBest(ctx, state)
		if _, isTooEarly := errors.AsType[Progress](err); err == nil || isTooEarly || ctx.Err() != nil {
			return restored, err
		}
		r.lastRestore = restoreAttempt{err, time.Now()}
	}

	if r.hasMarker() {
		return state, r.errInterrupted(r.lastRestore.err)
	}
	return state, nil
}

// needsSnapshot reports whether a state is to be replaced. Only an empty one is, or one that this peer has computed and cannot advance.
// Any other may be another network's, or the evidence of a divergence.
func (r *Runner) needsSnapshot(state app.State) bool {
	lacksNextBlock := state.Height+1 < r.cfg.Ledger.Base()
	if state.Height == 0 {
		return lacksNextBlock || !r.snapshots.PrefersReplay
	}
	if !lacksNextBlock || r.Diverged() != nil {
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

// restoreBest restores the best snapshot that the application accepts, and returns the new state.
func (r *Runner) restoreBest(ctx context.Context, old app.State) (app.State, error) {
	r.neededFrom.Store(0)
	r.health.suspend(Progress("the peer looks for a snapshot"))
	need := Need{Above: old.Height, Support: r.support(), IsRepeated: r.hasMarker(), Report: r.reportProgress}
	if need.IsRepeated {
		need.Above = 0
	}
	if r.cfg.Trust > need.Above { // a corrected program has to execute that block, and later snapshots have the fault
		need.Below = r.cfg.Trust
	}

	var rejection error
	for {
		snapshot, err := r.snapshots.Keeper.Find(ctx, need)
		if err != nil && rejection != nil {
			return old, fmt.Errorf("%w; besides, %w", rejection, err)
		}
		if err != nil {
			return old, err
		}

		// A download takes long, and the operator may have put a state back meanwhile.
		current, err := r.info(ctx)
		if err != nil || current.Height != old.Height || !bytes.Equal(current.Hash, old.Hash) {
			return old, Progress("the application has restarted")
		}

		state, err := r.restore(ctx, snapshot)
		if !errors.Is(err, transfer.ErrRejected) {
			return state, err
		}
		rejection = err
		need.Rejected = append(need.Rejected, snapshot.Hash)
	}
}

// reportProgress shows how far a restore is. A repeated attempt must not hide the remedy for the last one.
func (r *Runner) reportProgress(p Progress) {
	last := r.lastRestore.err
	if last != nil {
		p += Progress("; the last attempt: " + last.Error())
	}
	r.health.progress(p)
}

// restore passes a snapshot to the application, and checks and records the result.
func (r *Runner) restore(ctx context.Context, snapshot *snapshots.Snapshot) (app.State, error) {
	r.reportProgress("it waits for the Write of an earlier snapshot: restart the application unless that returns")
	r.captures.end()

	wasInterrupted, begun := r.hasMarker(), time.Now()
	if err := ctx.Err(); err != nil { // another node may own the directory by now
		return app.State{}, err
	}
	if err := durable.Replace(r.snapshots.MarkerFile, nil, 0o644); err != nil {
		return app.State{}, err
	}
	if err := r.apply(ctx, snapshot); err != nil {
		if errors.Is(err, transfer.ErrRejected) && !wasInterrupted {
			err = errors.Join(err, r.removeMarker())
		}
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
	r.cfg.Logger.Info("state restored", "height", want.Height, "manifest", snapshot.Hash, "took", time.Since(begun).Round(time.Millisecond))
	return state, r.removeMarker()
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

// hasMarker reports whether a restore has begun and not ended. Info proves nothing then: the Cosmos SDK, for example, commits its
// height before it restores the code of its contracts.
func (r *Runner) hasMarker() bool {
	_, err := os.Lstat(r.snapshots.MarkerFile)
	return r.snapshots.Keeper != nil && !errors.Is(err, fs.ErrNotExist)
}

// mayHaveSnapshotAt reports whether a restore can have led to a height. An ABCI application chooses the heights of its snapshots.
func (r *Runner) mayHaveSnapshotAt(height uint64) bool {
	if !r.restoresAfterReset() {
		return false
	}
	return r.support() == transfer.OwnHeights || r.snapshots.Keeper.MayBeginPeriod(height)
}

func (r *Runner) removeMarker() error {
	if err := diskwatch.Remove(r.snapshots.MarkerFile); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return durable.SyncDir(filepath.Dir(r.snapshots.MarkerFile))
}

// errInterrupted explains why a restore that has begun cannot be completed.
func (r *Runner) errInterrupted(cause error) error {
	remedy := "reset the application by moving its state aside, and the peer restores it"
	if r.support() == transfer.OnRequest {
		remedy = "the peer tries again"
	}
	return fmt.Errorf("its restore from a snapshot is incomplete: %w; %s; to do without a snapshot, stop the peer, "+
		"replace or remove the state, turn snapshot_interval off, and delete %s", cause, remedy, r.snapshots.MarkerFile)
}
