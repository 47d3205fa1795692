package execution

import (
	"context"
	"io"

	"grapevine/app"
	"grapevine/block"
	"grapevine/internal/app/certificate"
	"grapevine/internal/app/snapshots"
	"grapevine/internal/app/transfer"
)

// Snapshots keeps and finds the snapshots of the state. The runner makes the calls to the application: see capture.go and restore.go.
type Snapshots interface {
	// HoldsCertified reports whether the node has a certified snapshot, which shows that the network makes them.
	HoldsCertified() bool
	// IsDue reports whether a committed state is to be captured.
	IsDue(state certificate.State) bool
	// MayBeginPeriod reports whether a block may be the first of its period, so that peers capture its state.
	MayBeginPeriod(height uint64) bool
	// Write stores what write writes. Failed is told why a state that was due is not stored.
	Write(ctx context.Context, state certificate.State, write func(io.Writer) error) error
	Failed(height uint64, err error)
	// Find returns a complete and verified snapshot from which the ledger continues. It may change what the ledger retains. The error
	// has the type Progress if the caller should ask again, as while the ledger catches up. Any other says why there is no snapshot.
	Find(ctx context.Context, need Need) (*snapshots.Snapshot, error)
}

// Need describes the snapshot that an application needs.
type Need struct {
	Above      uint64 // a height that it must exceed
	Below      uint64 // a height that the operator wants replayed; 0: none
	IsRepeated bool   // the last restore has not ended well
	Support    transfer.Support
	Rejected   []block.ID // by the application
	Report     func(Progress)
}

// Progress says how far a restore is. It keeps the node from being ready, but is no failure.
type Progress string

func (p Progress) Error() string { return "the application needs a state: " + string(p) }

// SnapshotConfig configures a runner's use of snapshots.
type SnapshotConfig struct {
	Keeper Snapshots
	// IsOn means that the node takes snapshots, and prunes only below them.
	IsOn bool
	// PrefersReplay means that a snapshot is restored only if the ledger lacks blocks for a replay.
	PrefersReplay bool
	// MarkerFile is the path of a file that exists while the application's state may be half restored.
	MarkerFile string
}

// UseSnapshots may be called before Run.
func (r *Runner) UseSnapshots(cfg SnapshotConfig) {
	r.snapshots = cfg
	if remote, ok := r.cfg.App.(transfer.Remote); ok {
		remote.DeferInitChain()
	}
}

// support returns how the runner can get and restore snapshots.
func (r *Runner) support() transfer.Support {
	if r.snapshots.Keeper == nil {
		return transfer.None
	}
	return transfer.SupportOf(r.cfg.App)
}

// isCaptured reports whether the runner captures the state, and can replace it at any time.
func (r *Runner) isCaptured() bool { return r.snapshots.IsOn && r.support() == transfer.OnRequest }

// hasSnapshots reports whether a snapshot can replace the state, if need be after a reset.
func (r *Runner) hasSnapshots() bool { return r.snapshots.IsOn && r.snapshots.Keeper.HoldsCertified() }

// NeededFrom returns the height from which on no block may be pruned. Only with snapshots can that be lower than what the ledger retains.
func (r *Runner) NeededFrom() uint64 { return r.neededFrom.Load() }

// firstNeeded returns the height of the oldest block that a state needs. That is below the ledger's first block only if the application
// needs it now, since the ledger then fetches it.
func (r *Runner) firstNeeded(state app.State) uint64 {
	durable := min(state.Durable, state.Height)
	if durable == 0 && r.isCaptured() { // it restarts from a snapshot, whose blocks the node keeps
		durable = state.Height
	}
	return min(max(durable+1, r.cfg.Ledger.Base()), state.Height+1)
}

// retain makes the ledger keep the blocks from a height on, fetch those that it lacks, and skip none.
func (r *Runner) retain(from uint64) {
	r.neededFrom.Store(from)
	r.cfg.Ledger.Retain(from)
}

// retainFor is retain for a state that follows the ledger. If a snapshot can replace the state, the ledger may skip blocks that no peer has.
func (r *Runner) retainFor(state app.State) {
	if !r.hasSnapshots() {
		r.retain(r.firstNeeded(state))
		return
	}
	r.neededFrom.Store(r.firstNeeded(state))
	r.cfg.Ledger.Retain(0)
}

// snapshotClient is the client in whose turns the snapshots of an ABCI application are read.
const snapshotClient = "snapshots"

// InTurn calls do like a query. It waits for its turn however busy the application is, and an error of do casts no doubt on the application.
func (r *Runner) InTurn(ctx context.Context, do func(context.Context) error) error {
	t := &turn{gate: r.gate, key: queueKey{snapshotClient, queries}}
	for {
		_, err := r.enter(ctx, ctx, t, 0)
		if err == nil {
			break
		}
		if ctx.Err() != nil || r.Unavailable() != nil {
			return err
		}
		sleep(ctx, infoInterval)
	}
	defer t.leave()

	ctx, cancel := context.WithTimeout(ctx, readTimeout)
	defer cancel()
	return do(ctx)
}
