package apicall

import (
	"context"
	"time"

	"connectrpc.com/connect"
)

// deadlineSlack is how much earlier than its client a node may see the deadline of a request, which travels rounded down.
const deadlineSlack = 50 * time.Millisecond

// awaitDeadline waits for the end of ctx if err is the node's report of the same deadline. Callers can then recognize their own time-out
// by ctx.Err, whichever side has noticed it first.
func awaitDeadline(ctx context.Context, err error) {
	if deadline, ok := ctx.Deadline(); ok && connect.CodeOf(err) == connect.CodeDeadlineExceeded && time.Until(deadline) <= deadlineSlack {
		<-ctx.Done()
	}
}

// Sleep waits between two calls. It returns the cause if ctx is done before.
func Sleep(ctx context.Context, d time.Duration) error {
	select {
	case <-ctx.Done():
	case <-time.After(d):
	}
	return context.Cause(ctx)
}
