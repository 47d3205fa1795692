package dissemination

import (
	"context"
	"time"
)

// Live is a liveness check: it posts an event to the loop, and returns nil as soon as the loop has handled the event.
// If the loop is not running yet, Live waits.
func (d *Driver) Live(ctx context.Context) error {
	handled := make(chan struct{})
	select {
	case d.events <- func(*loop, time.Time) { close(handled) }:
	case <-d.done:
		return ErrStopped
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	select {
	case <-handled:
		return nil
	case <-d.done:
		return ErrStopped
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}
