package main

import (
	"context"
	"time"
)

// limitWait returns a context that ends with a cause after --timeout. A call of progress restarts the default, so that a long import
// needs no flag. It does not restart a limit that the user has given.
func (s submission) limitWait(ctx context.Context, cause error) (_ context.Context, progress, cancel func()) {
	ctx, end := context.WithCancelCause(ctx)
	timer := time.AfterFunc(*s.timeout, func() { end(cause) })

	progress = func() {
		if !s.isTimeoutGiven {
			timer.Reset(*s.timeout)
		}
	}
	cancel = func() {
		timer.Stop()
		end(nil)
	}
	return ctx, progress, cancel
}
