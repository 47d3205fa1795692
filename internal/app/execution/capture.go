package execution

import (
	"context"
	"errors"
	"io"
	"sync"

	"grapevine/app"
	"grapevine/internal/app/certificate"
)

// captures are the views of the state that are not released yet. The loop owns it.
//
// A new capture cancels the last one. If it were skipped instead, slow orderers would finish the snapshots of different periods.
type captures struct {
	running sync.WaitGroup
	writing chan struct{} // has an element while a view is written

	// Of the last capture:
	state  certificate.State
	ctx    context.Context // done when it has ended; nil: there was none
	cancel context.CancelCauseFunc
}

var errSuperseded = errors.New("the next snapshot became due before this one was written: " +
	"if that recurs, raise snapshot_interval, or check whether the application's Write hangs")

func (c *captures) cancelLast(cause error) {
	if c.ctx != nil {
		c.cancel(cause)
	}
}

// end cancels the captures, and waits until their views are released.
func (c *captures) end() {
	c.cancelLast(nil)
	c.running.Wait()
}

// captureIfDue captures the committed state, and writes it in the background. The loop holds the gate.
func (r *Runner) captureIfDue(state certificate.State) {
	c, keeper := &r.captures, r.snapshots.Keeper
	isRunning := c.ctx != nil && c.ctx.Err() == nil && c.state.Equal(state)
	if !r.isCaptured() || isRunning || !keeper.IsDue(state) {
		return
	}
	c.cancelLast(errSuperseded)

	var view app.Snapshot
	err := r.call("Snapshot", func() (err error) {
		view, err = r.cfg.App.(app.Snapshotter).Snapshot(r.calls)
		return err
	})
	if err != nil {
		keeper.Failed(state.Height, err)
		return
	}

	ctx, cancel := context.WithCancelCause(r.calls)
	c.state, c.ctx, c.cancel = state, ctx, cancel
	c.running.Go(func() {
		defer cancel(nil)
		err := r.writeView(ctx, state, view)
		if err != nil && ctx.Err() != nil {
			err = context.Cause(ctx)
		}

		err = errors.Join(err, protect("Release", func() error {
			view.Release()
			return nil
		}))
		if err != nil && !errors.Is(err, context.Canceled) {
			keeper.Failed(state.Height, err)
		}
	})
}

// writeView writes a view when the last one's Write has returned. So a Write that hangs keeps at most two views open.
func (r *Runner) writeView(ctx context.Context, state certificate.State, view app.Snapshot) error {
	select {
	case r.captures.writing <- struct{}{}:
		defer func() { <-r.captures.writing }()
	case <-ctx.Done():
		return ctx.Err()
	}

	return r.snapshots.Keeper.Write(ctx, state, func(w io.Writer) error {
		return protect("Write", func() error { return view.Write(ctx, w) })
	})
}
