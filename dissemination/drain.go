package dissemination

import (
	"context"
	"time"
)

// drainPoll is how often Drain looks at the pool.
const drainPoll = 10 * time.Millisecond

// Drain prepares this peer's stop. From now on submissions fail with ErrStopped, so that clients turn to other peers. Drain
// returns when all transactions that this peer has acknowledged are in blocks, when it has no neighbour, or when ctx is done.
//
// Without it the transactions of the last batch would be only in the journal, of a peer that may never start again.
func (d *Driver) Drain(ctx context.Context) {
	d.draining.Store(true)
	ticker := time.NewTicker(drainPoll)
	defer ticker.Stop()
	for len(d.neighbourList()) > 0 && !d.admission.isEmpty() {
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
		}
	}
}

// isEmpty reports whether all transactions that have been admitted have left the pool, or were refused.
func (a *admission) isEmpty() bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.inFlight() == 0
}
