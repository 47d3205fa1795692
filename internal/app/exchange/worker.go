package exchange

import (
	"context"
	"time"
)

// Worker gives turns in the order of arrival, and rests as long as they have lasted. A flood of requests therefore takes the memory
// for one, and half a processor. Nobody may wait for a peer during a turn.
type Worker struct {
	turn   chan struct{}
	restTo time.Time // guarded by turn
}

const (
	// minRest is the shortest rest that is worth a timer. Shorter ones add up.
	minRest = 10 * time.Millisecond
	// maxRest keeps a stall of the disk or of a connection from being doubled.
	maxRest = time.Second
)

// NewWorker returns a worker.
func NewWorker() *Worker { return &Worker{turn: make(chan struct{}, 1)} }

// Begin waits for a turn, which lasts until end is called.
func (w *Worker) Begin(ctx context.Context) (end func(), _ error) {
	select {
	case w.turn <- struct{}{}:
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}

	rest := time.Until(w.restTo)
	if rest < minRest {
		rest = 0
	}
	if err := sleep(ctx, rest); err != nil {
		<-w.turn
		return nil, err
	}

	begun := time.Now()
	owed := max(w.restTo.Sub(begun), 0)
	return func() {
		w.restTo = time.Now().Add(min(owed+time.Since(begun), maxRest))
		<-w.turn
	}, nil
}

// do runs a job in a turn.
func (w *Worker) do(ctx context.Context, job func()) error {
	end, err := w.Begin(ctx)
	if err != nil {
		return err
	}
	defer end()

	job()
	return nil
}

func sleep(ctx context.Context, d time.Duration) error {
	if d > 0 {
		select {
		case <-time.After(d):
		case <-ctx.Done():
		}
	}
	return context.Cause(ctx)
}
