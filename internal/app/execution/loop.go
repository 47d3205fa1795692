package execution

import (
	"context"
	"time"
)

const (
	// infoInterval is the time between two calls of Info, and the longest pause after a failure.
	infoInterval = time.Second
	// firstPause is the pause after the second failure in a row. There is none after the first, and later ones double.
	firstPause = 50 * time.Millisecond
)

// loop alternates between Info and a second of blocks, until ctx is done.
func (r *Runner) loop(ctx context.Context) {
	defer r.endTurn()

	var pause time.Duration
	for ctx.Err() == nil {
		if err := r.synchronizeAndExecute(ctx); err != nil { // exclusively has recorded it
			sleep(ctx, pause)
			pause = min(max(2*pause, firstPause), infoInterval)
			continue
		}

		pause = 0
		r.prune()
	}
}

// synchronizeAndExecute asks the application for its state, and then executes blocks for infoInterval.
func (r *Runner) synchronizeAndExecute(ctx context.Context) error {
	// A routine Info on an idle chain does not wait for readers, since all later readers would wait behind it.
	if r.mustCallInfo() || r.tryBeginTurn() {
		err := r.exclusively(ctx, func() error { return r.synchronizeAfterReaders(ctx) })
		if err != nil {
			return err
		}
	}

	return r.executeUntil(ctx, time.Now().Add(infoInterval))
}

// mustCallInfo reports whether Info is needed even if it has to wait for readers.
func (r *Runner) mustCallInfo() bool {
	s, _ := r.health.now()
	isStateUnknown := !s.started || s.needsInfo()
	hasAbandonedQueries := s.unanswered > 0 // only synchronize counts them again
	hasChainGrown := r.infoHeight < r.cfg.Ledger.Tip().Height
	return isStateUnknown || hasAbandonedQueries || hasChainGrown
}

// synchronizeAfterReaders calls synchronize, and accounts for the time that it takes.
func (r *Runner) synchronizeAfterReaders(ctx context.Context) error {
	before, _ := r.health.now()
	begun := time.Now()
	err := r.synchronize(ctx)
	r.gate.afterInfo(time.Since(begun))

	// A reader that has timed out may still run in another process, and Info then waits for it. That counts like a wait
	// for the gate: it does not shorten the loop's turn, but earns as much time again.
	if before.doubted {
		r.turnEnd = r.turnEnd.Add(2 * time.Since(begun))
	}
	return err
}

// executeUntil executes blocks as they come, until a time or a failure.
func (r *Runner) executeUntil(ctx context.Context, end time.Time) error {
	timer := time.NewTimer(time.Until(end))
	defer timer.Stop()

	for ctx.Err() == nil {
		advanced := r.cfg.Ledger.Advanced() // before the tip is read, so that no block is missed
		s, changed := r.health.now()

		// The failure of a reader is not returned: a client may have caused it, so Info follows without a pause.
		if s.needsInfo() {
			return nil
		}

		if s.height < r.cfg.Ledger.Tip().Height {
			if err := r.executeNext(ctx, s.height+1); err != nil {
				return err
			}
			if !time.Now().Before(end) {
				return nil
			}
			continue
		}

		select {
		case <-advanced:
		case <-changed:
		case <-timer.C:
			return nil
		case <-ctx.Done():
		}
	}
	return ctx.Err()
}

// exclusively calls do while no other call of the application runs. It records an error before the next call can begin.
//
// While blocks wait, the loop keeps the gate for as long as it has waited for it, and for one block at least. So
// readers get at most about half of the time, and cannot limit execution to one block for each slow query.
func (r *Runner) exclusively(ctx context.Context, do func() error) error {
	endWaiting := r.health.begin("Check or Query") // what the status names if the gate stays taken
	defer endWaiting()
	if err := r.beginTurn(ctx); err != nil {
		return err
	}

	before, _ := r.health.now()
	err := do()
	isStopping := ctx.Err() != nil
	if err != nil && !isStopping {
		r.health.fail(err)
	}
	after, _ := r.health.now()

	isAtTip := after.height >= r.cfg.Ledger.Tip().Height
	if isAtTip {
		r.gate.caughtUp()
	}

	hasMoved := after.height != before.height
	isTurnUsedUp := hasMoved && !time.Now().Before(r.turnEnd)
	if err != nil || isAtTip || isTurnUsedUp {
		r.endTurn()
	}
	return err
}

// hasTurn reports whether the loop holds the gate.
func (r *Runner) hasTurn() bool { return !r.turnEnd.IsZero() }

// beginTurn waits for the gate, unless the loop holds it. The turn lasts as long as that wait.
func (r *Runner) beginTurn(ctx context.Context) error {
	if r.hasTurn() {
		return nil
	}

	start := time.Now()
	if err := r.gate.lock(ctx); err != nil {
		return err
	}
	waited := time.Since(start)
	r.turnEnd = time.Now().Add(waited)
	return nil
}

// tryBeginTurn takes the gate if that needs no wait, and reports whether the loop holds it.
func (r *Runner) tryBeginTurn() bool {
	if !r.hasTurn() && r.gate.tryLock() {
		r.turnEnd = time.Now()
	}
	return r.hasTurn()
}

// endTurn releases the gate if the loop holds it.
func (r *Runner) endTurn() {
	if r.hasTurn() {
		r.turnEnd = time.Time{}
		r.gate.unlock()
	}
}

func sleep(ctx context.Context, d time.Duration) {
	select {
	case <-time.After(d):
	case <-ctx.Done():
	}
}
