package node

import (
	"context"
	"fmt"
	"sync"
	"time"

	"golang.org/x/sync/semaphore"

	"grapevine/dissemination"
	"grapevine/internal/app/execution"
)

const (
	// shareBytes is how much of one client's transactions may wait for the application's check.
	shareBytes = 3 * pieceBytes
	// shareTimeout is how long a piece waits for the client's earlier ones: less than most clients' time-outs.
	shareTimeout = 3 * time.Second
)

// shares keeps each client's backlog out of the admission window. A piece holds its part of that window while it waits for its check, so
// one client's costly requests could otherwise fill it. The zero value is ready for use.
type shares struct {
	mu       sync.Mutex
	byClient map[string]*share // only clients with a piece
}

type share struct {
	*semaphore.Weighted
	pieces int // that hold or await a part; guarded by shares.mu
}

// acquire waits for bytes of the share of the context's client. Release may be called more than once.
func (s *shares) acquire(ctx context.Context, bytes int) (release func(), _ error) {
	client, size := execution.ClientOf(ctx), int64(min(bytes, shareBytes))
	own := s.count(client, 1)
	limited, cancel := context.WithTimeoutCause(ctx, shareTimeout, errShareFull)
	defer cancel()
	if !own.TryAcquire(size) && own.Acquire(limited, size) != nil {
		s.count(client, -1)
		return nil, context.Cause(limited)
	}
	return sync.OnceFunc(func() { own.Release(size); s.count(client, -1) }), nil
}

var errShareFull = fmt.Errorf("%w: this client's earlier transactions have waited for %v: send fewer at once", dissemination.ErrBusy, shareTimeout)

// count changes the number of a client's pieces, and returns its share.
func (s *shares) count(client string, change int) *share {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.byClient == nil {
		s.byClient = map[string]*share{}
	}
	own := s.byClient[client]
	if own == nil {
		own = &share{Weighted: semaphore.NewWeighted(shareBytes)}
		s.byClient[client] = own
	}
	if own.pieces += change; own.pieces == 0 {
		delete(s.byClient, client)
	}
	return own
}
