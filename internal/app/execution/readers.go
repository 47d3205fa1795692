package execution

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"grapevine/app"
)

const (
	// readTimeout ends the context of Check and Query, during which no block is executed.
	readTimeout = maxDelay
	// returnTime is how long a call may take to return after the end of its context.
	returnTime = 100 * time.Millisecond
)

// Attribution is implemented by an error of Check or Query that can tell whether the request itself may have caused it. Other errors count
// as caused by the request only after a panic or a time-out.
type Attribution interface{ CausedByRequest() bool }

// RequestError is a failure that the request itself may have caused, so that it would probably fail at every replica.
type RequestError struct{ error }

// CausedByRequest implements Attribution.
func (RequestError) CausedByRequest() bool { return true }

// Abandoner is implemented by an application in another process, which may still work on a query after Query has returned.
type Abandoner interface {
	// Unanswered returns the number of such queries. It is called after each Info that succeeds.
	Unanswered() int
}

// conditions returns those of the gate.
func (r *Runner) conditions() conditions {
	s, _ := r.health.now()
	_, isRemote := r.cfg.App.(Foreign)
	return conditions{isRemote: isRemote, isSerial: r.checkState() != 0, isDoubted: s.doubted, isSlow: s.slow() != nil}
}

// Query queries the application, and returns the height of the state that has answered. It waits for minHeight until waiting is done, and
// for the answer until ctx is done.
func (r *Runner) Query(ctx, waiting context.Context, q app.Query, minHeight uint64) (app.Result, uint64, error) {
	t := r.gate.newTurn(ctx, queries)
	height, err := r.enter(ctx, waiting, t, minHeight)
	if err != nil {
		return app.Result{}, 0, err
	}
	answer, err := read(ctx, t, "Query", func() (answer app.Result, _ error) {
		err := r.callReader("Query", true, func(ctx context.Context) (err error) {
			answer, err = r.cfg.App.Query(ctx, q)
			answer.Data = bytes.Clone(answer.Data) // it may be a part of the state, which the next block changes
			return err
		})
		return answer, err
	}, func(app.Result) {})
	if err != nil {
		return app.Result{}, 0, err
	}
	t.leave()
	return answer, height, nil
}

var errBusy = errors.New("the application is busy")

// enter waits for a reader's turn on a state of at least minHeight, and returns the height of that state. After an error the reader has
// left the gate.
func (r *Runner) enter(ctx, waiting context.Context, t *turn, minHeight uint64) (_ uint64, err error) {
	defer func() {
		if err != nil {
			t.leave()
		}
	}()
	isNotYet := func(s *state) error {
		if s.height < minHeight {
			return fmt.Errorf("the application is at height %d, and has not reached %d: ask again, or ask another peer", s.height, minHeight)
		}
		return s.replaying()
	}
	for timeout := time.After(maxDelay); ; {
		isGranted := t.isGranted() // first, since the loop changes the state until then
		s, changed := r.health.now()
		awaitsBlock := s.height < minHeight // then its client has chosen how long to wait
		if err := s.broken(); err != nil && !awaitsBlock {
			return 0, err
		}
		if err := s.tooManyUnanswered(); err != nil && t.key.kind == queries {
			return 0, err
		}
		if isNotYet(&s) != nil {
			t.leave()
			if err := r.await(waiting, isNotYet); err != nil {
				return 0, err
			}
			timeout = time.After(maxDelay)
			continue
		}
		if ctx.Err() != nil {
			return 0, cmp.Or(r.Status().Problem, errBusy)
		}
		if isGranted {
			return s.height, nil
		}
		t.join()
		select {
		case <-t.granted:
		case <-changed:
		case <-ctx.Done():
		case <-timeout:
			return 0, cmp.Or(r.Status().Problem, errBusy)
		}
	}
}

// await waits until isNotYet returns nil. It gives up if ctx is done, or if the application has failed.
func (r *Runner) await(ctx context.Context, isNotYet func(*state) error) error {
	for {
		s, changed := r.health.now()
		if err := s.failed(); err != nil {
			return err
		}
		err := isNotYet(&s)
		if err == nil {
			return nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return cmp.Or(s.hanging(), err)
		}
	}
}

var errNotReturned = errors.New("the application has not returned")

// read calls do in a granted turn, on a goroutine of its own. After an error the caller must not use the turn, which ends when do has
// returned. If read has returned before, late gets the answer first.
func read[T any](ctx context.Context, t *turn, method string, do func() (T, error), late func(T)) (none T, _ error) {
	var answer T
	done, left := make(chan error), make(chan struct{})
	defer close(left)
	go func() {
		var err error
		answer, err = do()
		t.hasFailed = err != nil
		select {
		case done <- err:
		case <-left:
			late(answer)
			t.leave()
		}
	}()
	const text = "%w from %s in time"
	select {
	case err := <-done:
		if err != nil {
			t.leave()
		}
		return answer, err
	case <-ctx.Done():
		return none, fmt.Errorf(text, errNotReturned, method)
	case <-time.After(readTimeout + returnTime):
		return none, RequestError{fmt.Errorf(text, errNotReturned, method)}
	}
}

// callReader calls Check or Query, whose caller has a turn. After a failure, and after readTimeout, Info is due. That time also ends
// the call's context if isLimited is set.
func (r *Runner) callReader(method string, isLimited bool, do func(context.Context) error) error {
	ctx := r.calls
	if isLimited {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, readTimeout)
		defer cancel()
	}
	defer time.AfterFunc(readTimeout+returnTime, func() { r.health.timedOut(method) }).Stop()
	isCaused, isLate := true, false // as after a panic
	err := protect(method, func() error {
		err := do(ctx)
		isLate = errors.Is(ctx.Err(), context.DeadlineExceeded)
		isCaused = isLate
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
	case isLate:
		r.health.timedOut(method)
	default:
		r.health.doubt(err)
	}
	if isCaused {
		return RequestError{fmt.Errorf("the request has failed in the application: %w", err)}
	}
	return fmt.Errorf("the application does not work: %w", err)
}
