// Package statesync takes snapshots of an application's state, has them certified, and finds one for an application that needs it.
//
// This package is for contributors.
//
// A snapshot begins as a candidate (take.go). Its holder collects the orderers' signatures (certify.go), offers it to other peers
// and keeps its blocks (held.go), until two later ones are certified. To restore, a peer ranks what it and others hold (choice.go, a
// core), and fetches the best (find.go, fetch.go). Ordering waits for none of this.
//
// Four files keep the last copy of a state safe: dissent.go from a single orderer that is wrong, stranded.go after a long absence,
// unreadable.go after a failed restore, and room.go on a full disk.
package statesync

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"grapevine/app"
	"grapevine/block"
	"grapevine/block/sig"
	"grapevine/chain"
	"grapevine/internal/app/exchange"
	"grapevine/internal/app/execution"
	"grapevine/internal/app/snapshots"
	"grapevine/ledger"
)

// Config configures a keeper. Interval and Vouched are optional.
type Config struct {
	Key    sig.Key
	App    app.Application
	Runner *execution.Runner
	Ledger *ledger.Ledger
	Store  *snapshots.Store
	Peers  exchange.Peers
	// UnreadableFile is the path of a file that remembers a failed restore.
	UnreadableFile string
	// Interval is the length of a period. With zero, the keeper only serves and restores the snapshots that it has.
	Interval time.Duration
	// Vouched is the hash of a manifest that needs no certificate.
	Vouched block.ID
	// IsCaughtUp reports whether the ledger is at the network's height, so that its orderers are the current ones.
	IsCaughtUp func() bool
	// IsStranded reports whether no peer seems to have the ledger's next block any more.
	IsStranded func() bool
	// LaterState returns the latest verified state of the chain, which has the current orderers even if the ledger is stranded.
	LaterState func() *chain.State
	// IsShortOfRoom reports whether the disk is so full that a large snapshot gets no further chunk.
	IsShortOfRoom func() bool
	// Objectors returns the members of divergence.Verdict.Objections.
	Objectors func() []block.PublicKey
	// Backfilled returns a number that changes while the ledger receives old blocks.
	Backfilled func() uint64
	Logger     *slog.Logger
}

// Keeper looks after a peer's snapshots. It implements execution.Snapshots, and is safe for concurrent use.
type Keeper struct {
	cfg     Config
	tracker tracker
	counted periodCount
	failed  atomic.Pointer[failedRestore] // nil: none

	started     time.Time
	startHeight uint64 // of the ledger at that time

	// hasSnapshots is set once the application is known to make snapshots.
	hasSnapshots atomic.Bool
	taken        chan struct{} // has an element after a candidate was stored

	fetching    chan struct{}                      // has an element while a search stores a snapshot
	replacement atomic.Pointer[snapshots.Snapshot] // see HoldsReplacement
}

// pollInterval is the time between two looks at the store, and at an ABCI application's snapshots.
const pollInterval = time.Second

// New returns a keeper.
func New(cfg Config) *Keeper {
	k := &Keeper{
		cfg:         cfg,
		tracker:     tracker{log: cfg.Logger},
		started:     time.Now(),
		startHeight: cfg.Ledger.Tip().Height,
		fetching:    make(chan struct{}, 1),
		taken:       make(chan struct{}, 1),
	}
	k.failed.Store(readFailedRestore(cfg.UnreadableFile))
	return k
}

// Run copies and certifies snapshots until ctx is done. No failure ends it.
func (k *Keeper) Run(ctx context.Context) error {
	var loops sync.WaitGroup
	if k.isOn() {
		loops.Go(func() { k.copyListed(ctx) })
		loops.Go(func() { k.certify(ctx) })
	}
	if k.mayDownload() {
		loops.Go(func() { k.fetchReplacements(ctx) })
	}

	<-ctx.Done()
	loops.Wait()
	return nil
}

func (k *Keeper) isOn() bool { return k.cfg.Interval > 0 }

func (k *Keeper) mayDownload() bool { return k.isOn() || k.cfg.Vouched != block.ID{} }

func (k *Keeper) rules() *chain.Rules { return k.cfg.Ledger.State().Rules() }

// sleep waits for some time. It returns false if ctx is done first.
func sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-time.After(d):
		return true
	case <-ctx.Done():
		return false
	}
}
