// Package execution feeds the committed blocks of a ledger to an application, and serves its checks and queries.
//
// This package is for contributors.
//
// For each block the runner calls Execute, syncs the results, and calls Commit. The application's own height says which
// block is next, so a crash of either side at any point neither skips nor repeats one, and the store has the results of
// every block that was committed.
//
// One goroutine, the loop, makes these calls. It holds the gate meanwhile, at which the clients take turns for Check
// and Query. Those two calls are the readers. Nothing else in the node waits for the gate, so an application that hangs
// stops only itself.
//
// To follow a block, read loop.go (when it is executed), execute.go (its steps) and outcome.go (what is stored). An application's
// start is in handshake.go and restore.go, and the blocks that it needs in retention.go.
package execution

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"grapevine/app"
	"grapevine/block"
	"grapevine/internal/app/results"
	"grapevine/ledger"
)

// Config configures a runner. Trust, RefusedFile, IsDisputed and Dropped are optional. Late is required only for an
// ABCI application: see Foreign.
type Config struct {
	App     app.Application
	Network app.Network
	Ledger  *ledger.Ledger
	Store   *results.Store
	// Trust is the height of a state that the operator vouches for; 0: none.
	Trust uint64
	// RefusedFile is the path of a file that remembers a refused replay across restarts; "": none.
	RefusedFile string
	// IsDisputed reports whether another replica's objection to this one stands.
	IsDisputed func() bool
	// Backfill describes the old blocks that the node is fetching. It returns "" if the node fetches none.
	Backfill func() string
	// Dropped reports whether a change of the rules has removed a transaction from the pool.
	Dropped func(block.ID) bool
	// Late adds transactions to the pool that a Foreign application has accepted after Check had returned. The state
	// of its Check counts them until the next block, which an idle chain would never make. Late must call
	// NotPooled for those that the pool refuses.
	Late   func(context.Context, []*block.Tx)
	Logger *slog.Logger
}

const (
	// stopGrace is the time in which the application can finish a block when the node stops. After as much again, its
	// call is abandoned.
	stopGrace = time.Second
	// foreignGrace replaces stopGrace for an application that cannot discard a block. Service managers usually wait
	// for 30 s.
	foreignGrace = 20 * time.Second
)

// Runner runs an application. It is safe for concurrent use.
type Runner struct {
	cfg  Config
	gate *gate
	// calls is the context of all calls but Info. It does not depend on a client, whose departure must not look
	// like a failure.
	calls     context.Context
	endCalls  context.CancelFunc
	health    *health
	checked   checked
	replaced  replacements
	blockCost atomic.Int64 // see BlockCost

	snapshots SnapshotConfig // zero: the runner uses none
	retention retention

	// The loop owns these.
	turnEnd      time.Time // until when it may keep the gate; zero: it does not hold the gate
	contradicted error     // why the last block was not committed, if its outcome contradicts the stored one
	refused      refusedBlock
	captures     captures
	marker       markerFile
	rounds       restoreRounds
	keptAt       uint64 // the height of the record that precedesKeptRecords has last found
	infoHeight   uint64 // the application's height at the last Info
	prunedBelow  uint64 // the argument of the last Store.Prune
	warnedOfKeep bool   // the log has said that the application prevents the deletion of blocks
}

// New returns a runner. From now on the ledger keeps all its blocks, until the application reports which ones it needs.
func New(cfg Config) *Runner {
	r := &Runner{cfg: cfg, health: newHealth(cfg.Logger), refused: refusedBlock{path: cfg.RefusedFile}}
	r.calls, r.endCalls = context.WithCancel(context.Background())
	r.gate = &gate{conditions: r.conditions, queues: map[queueKey]*queue{}, rests: newRests()}
	r.captures.writing = make(chan struct{}, 1)

	r.refreshRetention()
	return r
}

// Run executes blocks until ctx is done. No failure of the application ends it.
func (r *Runner) Run(ctx context.Context) error {
	defer r.endCalls()

	var rechecking sync.WaitGroup
	if _, isForeign := r.cfg.App.(Foreign); isForeign {
		rechecking.Go(func() { r.recheckWhileIdle(ctx) })
	}

	// The loop has its own goroutine, so that Run can report a call that hangs, and return without it.
	loopEnded := make(chan struct{})
	callsEnded := make(chan struct{})
	go func() {
		r.loop(ctx)
		close(loopEnded)

		r.health.stop()
		r.gate.lock(context.Background()) // waits for the last readers; it fails only by its context
		rechecking.Wait()
		r.captures.end()
		close(callsEnded)
	}()

	r.sampleHealth(ctx)

	r.health.stop()
	r.awaitLastCalls(loopEnded, callsEnded)
	return nil
}

// sampleHealth records the ledger's height at intervals until ctx is done. The samples show how long blocks wait.
func (r *Runner) sampleHealth(ctx context.Context) {
	ticker := time.NewTicker(sampleInterval)
	defer ticker.Stop()

	for ctx.Err() == nil {
		select {
		case <-ticker.C:
			r.health.sample(r.dueHeight())
			r.refreshRetention()
		case <-ctx.Done():
		}
	}
}

// awaitLastCalls gives the running calls time to finish, then cancels them, and at last abandons them.
func (r *Runner) awaitLastCalls(loopEnded, callsEnded <-chan struct{}) {
	// A Foreign application has to be restarted after an interrupted block, so its block gets more time.
	if isForeign := r.checkState() != 0; isForeign {
		select {
		case <-loopEnded:
		case <-time.After(foreignGrace - stopGrace):
		}
	}

	cancellation := time.AfterFunc(stopGrace, r.endCalls)
	defer cancellation.Stop()

	select {
	case <-callsEnded:
	case <-time.After(2 * stopGrace):
		r.cfg.Logger.Warn("the application does not return from a call, and the node stops without it")
	}
}
