package main

import (
	"context"
	"time"
)

// withStallTimeout returns a context that ends with a cause once progress has not been called for some time.
func withStallTimeout(ctx context.Context, timeout time.Duration, cause error) (_ context.Context, progress, cancel func()) {
	ctx, end := context.WithCancelCause(ctx)
	timer := time.AfterFunc(timeout, func() { end(cause) })

	progress = func() { timer.Reset(timeout) }
	cancel = func() {
		timer.Stop()
		end(nil)
	}
	return ctx, progress, cancel
}
