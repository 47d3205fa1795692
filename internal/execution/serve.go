package execution

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"grapevine/app"
	"grapevine/internal/results"
	"grapevine/ledger"
)

const (
	// readTimeout ends the context of Check and Query, during which no block is executed.
	readTimeout = maxDelay
	// returnTime is how long a call may take to return after the end of its context.
	returnTime = 100 * time.Millisecond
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
	return Status{s.height, s.hash, cmp.Or(s.broken(), s.replaying(), s.slow()), s.txs, s.failures}
}

// BlockCost returns how long the application has taken to execute and commit its last block.
func (r *Runner) BlockCost() time.Duration { return time.Duration(r.blockCost.Load()) }

// SetDiverged records why the application's state is wrong. Nil means that it is not known to be. The runner continues to execute blocks,
// but serves no checks, queries and results meanwhile.
func (r *Runner) SetDiverged(why error) { r.health.update(func(s *state) { s.diverged = why }) }

func (s Status) problemOr(err error) error { return cmp.Or(s.Problem, err) }

// Attribution is implemented by an error of Check or Query that can tell whether the request itself may have caused it. Other errors count
// as caused by the request only after a panic or a time-out.
type Attribution interface{ CausedByRequest() bool }

// RequestError is a failure that the request itself may have caused, so that it would probably fail at every replica.
type RequestError struct{ error }

// CausedByRequest implements Attribution.
func (RequestError) CausedByRequest() bool { return true }

// Query queries the application, and returns the height of the state that has answered. It waits for minHeight until waiting is done, and
// for the answer until ctx is done.
func (r *Runner) Query(ctx, waiting context.Context, q app.Query, minHeight uint64) (app.Result, uint64, error) {
	return read(ctx, waiting, r, reader[app.Result]{method: "Query", lane: r.gate.queries, minHeight: minHeight}, func() (answer app.Result, _ error) {
		err := r.callReader("Query", true, func(ctx context.Context) (err error) {
			answer, err = r.cfg.App.Query(ctx, q)
			answer.Data = bytes.Clone(answer.Data) // it may be a part of the state, which the next block changes
			return err
		})
		if err != nil {
			return app.Result{}, err
		}
		return answer, nil
	})
}

// reader describes a call of Check or Query.
type reader[T any] struct {
	method    string
	lane      lane
	minHeight uint64
	late      func(T) // gets an answer that read has not returned; optional
}

// read calls do on a committed state of at least minHeight, and returns the height of that state. The call has a goroutine of its own,
// which holds the gate until the call returns. An error of do may come with a part of the answer.
func read[T any](ctx, waiting context.Context, r *Runner, call reader[T], do func() (T, error)) (answer T, height uint64, err error) {
	if height, err = r.enter(ctx, waiting, call.lane, call.minHeight); err != nil {
		return answer, 0, err
	}
	var got T
	done, left := make(chan error), make(chan struct{})
	defer close(left)
	go func() {
		defer call.lane.leave()
		var err error
		got, err = do()
		select {
		case done <- err:
		case <-left:
			if call.late != nil {
				call.late(got)
			}
		}
	}()
	err = fmt.Errorf("the application has not returned from %s in time", call.method)
	select {
	case err := <-done:
		if err != nil {
			return got, 0, err
		}
		return got, height, nil
	case <-ctx.Done():
		return answer, 0, err
	case <-time.After(readTimeout + returnTime):
		return answer, 0, RequestError{err}
	}
}

// callReader calls Check or Query, whose caller holds the gate. After a failure, and after readTimeout, Info is due. That time also ends
// the call's context if isLimited is set.
func (r *Runner) callReader(method string, isLimited bool, do func(context.Context) error) error {
	ctx := r.calls
	if isLimited {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, readTimeout)
		defer cancel()
	}
	defer time.AfterFunc(readTimeout+returnTime, func() { r.health.doubt(fmt.Errorf("%s takes more than %v", method, readTimeout)) }).Stop()
	isCaused := true // by a panic
	err := protect(method, func() error {
		err := do(ctx)
		isCaused = errors.Is(ctx.Err(), context.DeadlineExceeded)
		if a := Attribution(nil); errors.As(err, &a) {
			isCaused = a.CausedByRequest()
		}
		return err
	})
	switch {
	case err == nil:
		return nil
	case r.calls.Err() != nil:
		return errors.New("the node is stopping")
	}
	if r.health.doubt(err); isCaused {
		return RequestError{fmt.Errorf("the request has failed in the application: %w", err)}
	}
	return fmt.Errorf("the application does not work: %w", err)
}

// enter admits a reader to its lane when the application is at minHeight or above, and returns its height.
func (r *Runner) enter(ctx, waiting context.Context, l lane, minHeight uint64) (uint64, error) {
	isNotYet := func(s *state) error {
		if s.height < minHeight {
			return fmt.Errorf("the application is at height %d, and has not reached %d: ask again, or ask another peer", s.height, minHeight)
		}
		return s.replaying()
	}
	errBusy := errors.New("the application is busy")
	isDoubted := func(s *state) error {
		if s.doubted {
			return errBusy
		}
		return nil
	}
	for {
		if err := r.await(waiting, isNotYet); err != nil {
			return 0, err
		}
		limited, cancel := context.WithTimeout(ctx, maxDelay)
		err := r.await(limited, isDoubted)
		if err == nil && !l.enter(limited) {
			err = r.Status().problemOr(errBusy)
		}
		if cancel(); err != nil {
			return 0, err
		}
		if s, _ := r.health.now(); s.broken() == nil && !s.doubted && isNotYet(&s) == nil { // it may have restarted meanwhile
			return s.height, nil
		}
		l.leave()
	}
}

// await waits until isNotYet returns nil. It gives up if ctx is done, or if the application is broken.
func (r *Runner) await(ctx context.Context, isNotYet func(*state) error) error {
	for {
		s, changed := r.health.now()
		if err := s.broken(); err != nil {
			return err
		}
		err := isNotYet(&s)
		if err == nil {
			return nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return err
		}
	}
}

// ErrUnknown means that the node does not have the results of a block, and will not get them.
var ErrUnknown = errors.New("this peer does not have the result: ask another one")

// ErrPending is matched if the node does not have the results of a block yet.
var ErrPending = errors.New("not executed yet")

// Results returns the results of the block at a height, once the application is known to have committed it. It waits for that until ctx is
// done, unless the application is broken.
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
		case s.broken() != nil:
			return nil, fmt.Errorf("block %d is %w: %w", height, ErrPending, s.broken())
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
