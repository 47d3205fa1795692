package p2p

import (
	"context"
	"errors"
	"time"
)

// errEnded is returned by Live after Run has ended.
var errEnded = errors.New("the host has stopped")

// Live checks that the host's loop is not blocked: it sends an event to the loop, and returns nil when the loop has
// handled the event. If the host does not run yet, Live waits until it runs.
func (h *Host) Live(ctx context.Context) error {
	answer := make(chan struct{})
	select {
	case h.events <- call(func(time.Time) { close(answer) }):
	case <-h.done:
		return errEnded
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	select {
	case <-answer:
		return nil
	case <-h.done:
		return errEnded
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}
