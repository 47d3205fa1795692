package execution

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"grapevine/internal/app/results"
	"grapevine/ledger"
)

// Status describes the application.
type Status struct {
	Height uint64 // of its last committed block
	Hash   []byte
	// Problem is why the node is not ready, or nil.
	Problem error
	// Txs counts the transactions of the executed blocks, and Failures the failed attempts to use the application.
	Txs, Failures uint64
}

// Status returns the application's status.
func (r *Runner) Status() Status {
	s, _ := r.health.now()
	return Status{s.height, s.hash, cmp.Or(s.broken(), s.replaying(), s.behindOthers(), s.tooManyUnanswered()), s.txs, s.failures}
}

// BlockCost returns how long the application has taken to execute and commit its last block.
func (r *Runner) BlockCost() time.Duration { return time.Duration(r.blockCost.Load()) }

// SetDiverged records why the application's state is wrong. Nil means that it is not known to be. The runner continues to execute blocks,
// but serves no checks, queries and results meanwhile.
func (r *Runner) SetDiverged(why error) { r.health.update(func(s *state) { s.diverged = why }) }

// ErrUnknown means that the node does not have the results of a block, and will not get them.
var ErrUnknown = errors.New("this peer does not have the result: ask another one")

// ErrPending is matched if the node does not have the results of a block yet.
var ErrPending = errors.New("not executed yet")

// Results returns the results of the block at a height, once the application is known to have committed it. It waits for that until ctx is
// done, unless the application has failed.
func (r *Runner) Results(ctx context.Context, height uint64) (*results.Record, error) {
	for {
		s, changed := r.health.now()
		if s.diverged != nil || height < r.cfg.Ledger.Base() {
			return nil, ErrUnknown
		}
		record, err := r.Record(height)
		switch {
		case err != nil:
			return nil, err
		case record != nil && !record.Adopted && (height == s.reached || r.hasSuccessor(height)):
			return record, nil
		case height <= s.height:
			return nil, ErrUnknown
		case s.failed() != nil:
			return nil, fmt.Errorf("block %d is %w: %w", height, ErrPending, s.failed())
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return nil, fmt.Errorf("block %d is %w", height, ErrPending)
		}
	}
}

// hasSuccessor reports whether the next block has a record, which is stored only after this one's Commit. A copied state further on proves
// nothing about the record before the gap.
func (r *Runner) hasSuccessor(height uint64) bool {
	size, err := r.cfg.Store.Size(height + 1)
	return err == nil && size > 0
}

// Record returns the record for the ledger's block at a height, or nil. The application may not have committed it. The store may also
// have records of an abandoned branch.
func (r *Runner) Record(height uint64) (*results.Record, error) {
	id := r.cfg.Network.ID
	if height > 0 { // first, so that no record is kept while the ledger waits for the disk
		h, err := r.cfg.Ledger.Header(height)
		if errors.Is(err, ledger.ErrNotFound) {
			return nil, nil
		}
		if err != nil {
			return nil, err
		}
		id = h.Header.ID()
	}
	record, err := r.cfg.Store.Get(height)
	if record == nil || record.Block != id {
		return nil, err
	}
	return record, nil
}

// RecordSize returns the memory to reserve for the record at a height, as results.Store.Size does.
func (r *Runner) RecordSize(height uint64) (int, error) { return r.cfg.Store.Size(height) }
