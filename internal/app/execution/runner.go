// Package execution feeds the committed blocks of a ledger to an application, and serves its checks and queries.
//
// This package is for contributors.
//
// For each block the runner calls Execute, syncs the results, and calls Commit. The application's own height says which block is next, so a
// crash of either side at any point neither skips nor repeats one, and the store has the results of every block that was committed.
//
// One goroutine makes these calls. It holds the gate meanwhile, at which the clients take turns for Check and Query. Nothing else in the
// node waits for the gate, so an application that hangs stops only itself.
package execution

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"runtime/debug"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"grapevine/app"
	"grapevine/block"
	"grapevine/internal/app/results"
	"grapevine/ledger"
)

// Config configures a runner. Trust, RefusedFile and Dropped are optional. Late is required only for an ABCI application: see Foreign.
type Config struct {
	App     app.Application
	Network app.Network
	Ledger  *ledger.Ledger
	Store   *results.Store
	// Trust is the height of a state that the operator vouches for; 0: none.
	Trust uint64
	// RefusedFile is the path of a file that remembers a refused replay across restarts; "": none.
	RefusedFile string
	// Backfill describes the old blocks that the node is fetching. It returns "" if the node fetches none.
	Backfill func() string
	// Dropped reports whether a change of the rules has removed a transaction from the pool.
	Dropped func(block.ID) bool
	// Late adds transactions to the pool that a Foreign application has accepted after Check had returned. The state of its Check counts
	// them until the next block, which an idle chain would never make. Late must call NotPooled for those that the pool refuses.
	Late   func(context.Context, []*block.Tx)
	Logger *slog.Logger
}

const (
	// infoInterval is the time between two calls of Info, and the longest pause after a failure.
	infoInterval = time.Second
	// firstPause is the pause after the second failure in a row. There is none after the first, and later ones double.
	firstPause = 50 * time.Millisecond
	// stopGrace is the time in which the application can finish a block when the node stops. After as much again, its call is abandoned.
	stopGrace = time.Second
	// foreignGrace replaces stopGrace for an application that cannot discard a block. Service managers usually wait for 30 s.
	foreignGrace = 20 * time.Second
)

// Runner runs an application. It is safe for concurrent use.
type Runner struct {
	cfg  Config
	gate *gate
	// calls is the context of all calls but Info. It does not depend on a client, whose departure must not look like a failure.
	calls     context.Context
	endCalls  context.CancelFunc
	health    *health
	checked   checked
	replaced  replacements
	blockCost atomic.Int64 // see BlockCost

	// The loop owns these.
	turnEnd      time.Time // until when it may keep the gate; zero: it does not hold the gate
	contradicted error     // why the last block was not committed, if its outcome contradicts the stored one
	refused      refusedBlock
	keptAt       uint64 // the height of the record that precedesKeptRecords has last found
	infoHeight   uint64 // as of the last Info
	prunedBelow  uint64
	warnedOfKeep bool
}

// New returns a runner. From now on the ledger keeps all its blocks, until the application reports which ones it needs.
func New(cfg Config) *Runner {
	r := &Runner{cfg: cfg, health: newHealth(cfg.Logger), refused: refusedBlock{path: cfg.RefusedFile}}
	r.calls, r.endCalls = context.WithCancel(context.Background())
	r.gate = &gate{conditions: r.conditions, queues: map[queueKey]*queue{}, rests: newRests()}
	cfg.Ledger.Retain(cfg.Ledger.Base())
	return r
}

// Run executes blocks until ctx is done. No failure of the application ends it.
func (r *Runner) Run(ctx context.Context) error {
	defer r.endCalls()
	var rechecking sync.WaitGroup
	if _, ok := r.cfg.App.(Foreign); ok {
		rechecking.Go(func() { r.recheckWhileIdle(ctx) })
	}
	ended, idle := make(chan struct{}), make(chan struct{})
	go func() {
		r.loop(ctx)
		close(ended)
		r.health.stop()
		r.gate.lock(context.Background()) // waits for the last readers; it fails only by its context
		rechecking.Wait()
		close(idle)
	}()
	ticker := time.NewTicker(sampleInterval)
	defer ticker.Stop()
	for ctx.Err() == nil {
		select {
		case <-ticker.C:
			r.health.sample(r.dueHeight())
		case <-ctx.Done():
		}
	}
	r.health.stop()
	if r.checkState() != 0 {
		select {
		case <-ended:
		case <-time.After(foreignGrace - stopGrace):
		}
	}
	defer time.AfterFunc(stopGrace, r.endCalls).Stop()
	select {
	case <-idle:
	case <-time.After(2 * stopGrace):
		r.cfg.Logger.Warn("the application does not return from a call, and the node stops without it")
	}
	return nil
}

// loop alternates between Info and a second of blocks.
func (r *Runner) loop(ctx context.Context) {
	defer r.endTurn()
	for pause := time.Duration(0); ctx.Err() == nil; {
		var err error
		if r.takesTurnForInfo() {
			err = r.exclusively(ctx, func() error { return r.synchronizeAfterReaders(ctx) })
		}
		if err == nil {
			err = r.executeUntil(ctx, time.Now().Add(infoInterval))
		}
		if err == nil {
			pause = 0
			r.prune()
			continue
		}
		sleep(ctx, pause)
		pause = min(max(2*pause, firstPause), infoInterval)
	}
}

// synchronizeAfterReaders calls synchronize. A reader that has timed out may still run in another process, and Info then waits for it.
// That is waiting time too: it does not shorten the loop's turn, but earns as much again.
func (r *Runner) synchronizeAfterReaders(ctx context.Context) error {
	s, _ := r.health.now()
	begun := time.Now()
	err := r.synchronize(ctx)
	if r.gate.afterInfo(time.Since(begun)); s.doubted {
		r.turnEnd = r.turnEnd.Add(2 * time.Since(begun))
	}
	return err
}

// takesTurnForInfo reports whether Info is to be called now. A routine call on an idle chain does not wait for readers, since all
// later readers would wait behind it.
func (r *Runner) takesTurnForInfo() bool {
	if s, _ := r.health.now(); !s.started || s.needsInfo() || s.unanswered > 0 || r.infoHeight < r.cfg.Ledger.Tip().Height || !r.turnEnd.IsZero() {
		return true
	}
	if !r.gate.tryLock() {
		return false
	}
	r.turnEnd = time.Now()
	return true
}

// exclusively calls do while no other call of the application runs. It records an error before the next call can begin.
//
// While blocks wait, the loop keeps the gate for as long as it has waited for it, and for one block at least. So readers get at most about
// half of the time, and cannot limit execution to one block for each slow query.
func (r *Runner) exclusively(ctx context.Context, do func() error) error {
	defer r.health.begin("Check or Query")()
	if r.turnEnd.IsZero() {
		start := time.Now()
		if err := r.gate.lock(ctx); err != nil {
			return err
		}
		r.turnEnd = time.Now().Add(time.Since(start))
	}
	before, _ := r.health.now()
	err := do()
	if err != nil && ctx.Err() == nil {
		r.health.fail(err)
	}
	s, _ := r.health.now()
	isAtTip := s.height >= r.cfg.Ledger.Tip().Height
	if isAtTip {
		r.gate.caughtUp()
	}
	if err != nil || isAtTip || s.height != before.height && !time.Now().Before(r.turnEnd) {
		r.endTurn()
	}
	return err
}

// endTurn releases the gate if the loop holds it.
func (r *Runner) endTurn() {
	if !r.turnEnd.IsZero() {
		r.turnEnd = time.Time{}
		r.gate.unlock()
	}
}

// executeUntil executes blocks as they come, until a time or a failure. It returns no failure of a reader: a client may have caused that,
// so Info follows without a pause.
func (r *Runner) executeUntil(ctx context.Context, end time.Time) error {
	timer := time.NewTimer(time.Until(end))
	defer timer.Stop()
	for ctx.Err() == nil {
		advanced := r.cfg.Ledger.Advanced()
		s, changed := r.health.now()
		if s.needsInfo() {
			return nil
		}
		if s.height < r.cfg.Ledger.Tip().Height {
			if err := r.executeNext(ctx, s.height+1); err != nil || !time.Now().Before(end) {
				return err
			}
			continue
		}
		select {
		case <-advanced:
		case <-changed:
		case <-timer.C:
			return nil
		case <-ctx.Done():
		}
	}
	return ctx.Err()
}

// executeNext executes and commits the block at a height.
func (r *Runner) executeNext(ctx context.Context, height uint64) error {
	b, err := r.cfg.Ledger.Block(height)
	if errors.Is(err, ledger.ErrNotFound) {
		err = r.lacksBlocks(height)
	}
	var stored *results.Record
	if err == nil {
		stored, err = r.cfg.Store.Get(height)
	}
	return r.exclusively(ctx, func() error {
		if err != nil {
			return err
		}
		if s, _ := r.health.now(); s.needsInfo() { // after a reader
			return nil
		}
		r.contradicted = nil
		begun := time.Now()
		r.health.executing(len(b.Txs))
		record, err := r.execute(b)
		if err == nil {
			err = r.storeOutcome(ctx, record, stored)
		}
		if err == nil && height >= r.refused.height {
			err = r.refused.set(0)
		}
		if err == nil {
			r.evict(ctx, b, record)
			err = r.call("Commit", func() error { return r.cfg.App.Commit(r.calls) })
		}
		if err != nil {
			return cmp.Or(r.contradicted, fmt.Errorf("block %d: %w", height, err))
		}
		r.blockCost.Store(int64(time.Since(begun)))
		s, _ := r.health.now()
		isReplay := s.replaying() != nil
		r.checked.afterBlock(b, func(p *pendingTx) bool { return r.isOver(p, height, isReplay) })
		r.health.committed(height, bytes.Clone(record.Hash), len(b.Txs), r.cfg.Ledger.Tip().Height)
		return nil
	})
}

func (r *Runner) execute(b *block.Block) (*results.Record, error) {
	in := app.Block{Height: b.Height, ID: b.ID(), Time: b.Time().UTC(), Producer: b.Producer, Txs: slices.Clip(b.Txs)}
	if isOther := func(t *block.Tx) bool { return t.Kind != block.KindPayload }; slices.ContainsFunc(b.Txs, isOther) {
		in.Txs = slices.DeleteFunc(slices.Clone(b.Txs), isOther)
	}
	var out app.Outcome
	err := r.call("Execute", func() (err error) {
		out, err = r.cfg.App.Execute(r.calls, in)
		return err
	})
	switch {
	case err != nil:
		return nil, err
	case len(out.Results) != len(in.Txs) && out.Results != nil:
		return nil, fmt.Errorf("the application returned %d results for %d transactions", len(out.Results), len(in.Txs))
	case len(out.Hash) > app.MaxHash:
		return nil, errLongHash(out.Hash)
	}
	return results.NewRecord(b, out), nil
}

func errLongHash(hash []byte) error {
	return fmt.Errorf("the application returned a hash of %d bytes: want at most %d", len(hash), app.MaxHash)
}

// storeOutcome stores the record of an executed block, unless it agrees with the stored one, as in a replay. It refuses a record that
// contradicts the stored one, unless that is known to be wrong. The store can only append, so a replay fills in no missing results.
func (r *Runner) storeOutcome(ctx context.Context, record, stored *results.Record) error {
	r.health.begin("") // an error from here on is not the application's
	isReplay := stored != nil && stored.Block == record.Block
	var difference string
	switch {
	case stored == nil && r.precedesKeptRecords(record.Height):
		return r.calls.Err()
	case !isReplay:
	case !bytes.Equal(stored.Hash, record.Hash):
		difference = fmt.Sprintf("the hash %x instead of %x", record.Hash, stored.Hash)
	case !stored.Adopted && stored.Digest() != record.Digest():
		difference = "other codes or data"
	default:
		return r.calls.Err()
	}
	if difference != "" {
		if !r.mayReplace(record.Height) {
			r.contradicted = fmt.Errorf("the replay of block %d gives %s, so it is not committed: run the program that executed the block first; if that program was wrong, start the peer once with --app-trust %[1]d", record.Height, difference)
			r.contradicted = errors.Join(r.contradicted, r.refused.set(record.Height))
			return r.contradicted
		}
		r.cfg.Logger.Warn("a replayed block gives another hash than before", "height", record.Height, "before", hexOf(stored.Hash), "now", hexOf(record.Hash))
	}
	err := r.store(ctx, record)
	if err == nil && stored != nil && (!isReplay || difference != "") {
		r.noteReplacement(record.Height)
	}
	return err
}

// mayReplace reports whether this chain's records from a height on may be deleted.
func (r *Runner) mayReplace(height uint64) bool {
	s, _ := r.health.now()
	return s.diverged != nil || r.cfg.Trust == height
}

// precedesKeptRecords reports whether a record at a height would delete later ones that must stay. Those stay whose blocks the ledger has.
// The first of them decides, since the blocks after an abandoned one are abandoned too.
func (r *Runner) precedesKeptRecords(height uint64) bool {
	if r.mayReplace(height) {
		return false
	}
	isKept := func(height uint64) bool {
		record, err := r.Record(height)
		return record != nil || err != nil
	}
	if r.keptAt > height && isKept(r.keptAt) {
		return true
	}
	for r.keptAt = height + 1; r.keptAt < r.cfg.Store.Next(); r.keptAt++ {
		if record, err := r.cfg.Store.Get(r.keptAt); record != nil || err != nil {
			return isKept(r.keptAt)
		}
	}
	return false
}

// store makes a record durable. It waits for a full disk, so that an application that applies a block at once need not undo it.
func (r *Runner) store(ctx context.Context, record *results.Record) error {
	if err := r.calls.Err(); err != nil { // another node may have opened the store
		return err
	}
	r.health.begin("")
	r.health.storing(record.Height)
	for {
		err := r.cfg.Store.Put(record)
		if err == nil || ctx.Err() != nil {
			return err
		}
		r.health.fail(err)
		sleep(ctx, infoInterval)
	}
}

// prune deletes the results of deleted blocks. The record below the first block remains, since the application may be at that height.
func (r *Runner) prune() {
	s, _ := r.health.now()
	if below := min(r.cfg.Ledger.Base()-1, s.height); below > r.prunedBelow {
		r.prunedBelow = below
		if err := r.cfg.Store.Prune(below); err != nil {
			r.cfg.Logger.Error("cannot delete old results", "err", err)
		}
	}
}

// call makes a call of the loop to the application.
func (r *Runner) call(method string, do func() error) error {
	r.health.begin(method)
	return protect(method, do)
}

// protect calls a method of the application, and turns its panic into an error.
func protect(method string, do func() error) (err error) {
	defer func() {
		if p := recover(); p != nil {
			err = panicError{printable("%s panics: %v", method, p), debug.Stack()}
		}
	}()
	if err := do(); err != nil {
		return printable("%s: %v", method, err)
	}
	return nil
}

// printable returns an error with a text that fits into the API's answers. It matches none of the application's errors, which mean
// nothing to the node.
func printable(format string, args ...any) error {
	return errors.New(results.Bound(app.Result{Log: fmt.Sprintf(format, args...)}, app.MaxLog).Log)
}

// panicError is a panic of the application.
type panicError struct {
	error
	stack []byte
}

func sleep(ctx context.Context, d time.Duration) {
	select {
	case <-time.After(d):
	case <-ctx.Done():
	}
}

func hexOf(hash []byte) string { return fmt.Sprintf("%x", hash) }
