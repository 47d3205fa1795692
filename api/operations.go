package api

import (
	"context"
	"errors"
	"time"

	"grapevine/internal/api/access"
	"grapevine/internal/text/auditlog"
)

// abandonedTimeout is how long an operation goes on after its client has left.
const abandonedTimeout = 20 * time.Second

var errAbandoned = errors.New("the client has left, and the operation has not ended")

// outlastClient returns the context for an operation that waits for its effect. The operation goes on if its client leaves, so that the log
// learns its outcome. The caller must call done.
func (n *node) outlastClient(request context.Context) (_ context.Context, done func()) {
	ctx, cancel := context.WithCancelCause(context.WithoutCancel(request))
	stop := context.AfterFunc(request, func() {
		select {
		case <-ctx.Done():
		case <-n.stopping.Done():
		case <-time.After(abandonedTimeout):
		}
		cancel(errAbandoned)
	})
	return auditlog.WithNotes(ctx), func() {
		stop()
		cancel(nil)
	}
}

// noteIfCutOff makes the outcome of an operation unknown if its wait has ended with its context.
func noteIfCutOff(ctx context.Context, err error) {
	if err != nil && ctx.Err() != nil {
		auditlog.Note(ctx, auditlog.Unknown)
	}
}

// awaitOperations waits until no request runs that may log an operation, or ctx is done. http.Server.Shutdown does not wait for the
// handlers of a closed HTTP/2 connection.
func (s *Server) awaitOperations(ctx context.Context) {
	const pollInterval = 10 * time.Millisecond
	for s.hasOperations() && ctx.Err() == nil {
		time.Sleep(pollInterval)
	}
}

func (s *Server) hasOperations() bool {
	for r := range s.running.Range {
		if scopeOf(r.(*runningRequest).pattern) >= access.Submit {
			return true
		}
	}
	return false
}
