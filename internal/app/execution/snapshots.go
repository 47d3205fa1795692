package execution

import (
	"context"
	"io"
	"sync"
	"time"

	"grapevine/block"
	"grapevine/internal/app/certificate"
	"grapevine/internal/app/snapshots"
	"grapevine/internal/app/transfer"
)

// Snapshots keeps and finds the snapshots of the state. The runner makes the calls to the application: see capture.go and restore.go.
type Snapshots interface {
	// HoldsReplacement reports whether the node has a verified snapshot that is newer than all blocks of its ledger.
	HoldsReplacement() bool
	// NewestCertified returns the height of the newest snapshot that an empty application could restore from this disk, or 0.
	NewestCertified() uint64
	// IsEmpty reports whether the node has stored no snapshot at all.
	IsEmpty() bool
	// Distrust returns an error if later snapshots may be wrong or unreadable, so that they replace neither blocks nor a state.
	Distrust() error
	// Restored and NotRestored are told how the application has fared with a snapshot. NeedsReset means that the attempt has spoiled
	// an application which gets no other snapshot until it is reset.
	Restored(s *snapshots.Snapshot)
	NotRestored(s *snapshots.Snapshot, err error, needsReset bool)
	// IsDue reports whether a committed state is to be captured.
	IsDue(state certificate.State) bool
	// MayBeginPeriod reports whether a block may be the first of its period, so that peers capture its state.
	MayBeginPeriod(height uint64) bool
	// Write stores what write writes. Failed is told why a state that was due is not stored.
	Write(ctx context.Context, state certificate.State, write func(io.Writer) error) error
	Failed(height uint64, err error)
	// Find returns a complete and verified snapshot from which the ledger continues. The error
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
	r.marker = markerFile{path: cfg.MarkerFile, app: r.cfg.App}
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

// snapshotClient is the client in whose turns the snapshots of an ABCI application are read.
const snapshotClient = "snapshots"

const (
	// snapshotTurn is how long blocks wait for such a call. The node stays ready meanwhile.
	snapshotTurn = maxDelay / 2
	// snapshotTimeout limits such a call, since an application may export its state for the first chunk. CometBFT waits as long.
	snapshotTimeout = 2 * time.Minute
)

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

	// ABCI lets these calls overlap with blocks. So a slow one gives up its turn, and continues.
	leave := sync.OnceFunc(t.leave)
	defer leave()
	turnEnd := time.AfterFunc(snapshotTurn, leave)
	defer turnEnd.Stop()

	ctx, cancel := context.WithTimeout(ctx, snapshotTimeout)
	defer cancel()
	return do(ctx)
}
