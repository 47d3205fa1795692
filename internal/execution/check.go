package execution

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"grapevine/app"
	"grapevine/block"
)

const (
	// checkTimeout is how long a submission waits for the check of a piece. Its client then tries again, or turns to another peer.
	checkTimeout = 3 * time.Second
	// checkUnit is the number of transactions in one call of Check or Recheck. It is fixed, since cheap transactions say nothing about
	// the cost of the next ones.
	checkUnit = 16
)

// Foreign is implemented by an application that follows ABCI, whose rules differ from those of package app in two ways. It cannot
// discard an executed block. And Check has a state, which counts the accepted transactions, and which Commit resets.
// Its calls of Check and Recheck do not overlap.
type Foreign interface {
	// CheckState returns a number that changes whenever the state of Check may have been reset. Zero means that the application follows
	// the rules of package app after all. It may be called at any time.
	CheckState() uint64
	// Recheck is like Check, for transactions that Check has accepted. The application may skip the verification of their signatures.
	Recheck(ctx context.Context, txs []*block.Tx) ([]app.Result, error)
}

// checkState returns 0 unless the application is Foreign.
func (r *Runner) checkState() uint64 {
	if f, ok := r.cfg.App.(Foreign); ok {
		return f.CheckState()
	}
	return 0
}

// Check has the application check transactions, which it may still read after an error. It returns a result for each, or the results of
// the first ones and why it cannot check the others now. A slow application takes no transactions, which is the back-pressure that lets it
// catch up. The caller must add the accepted transactions to the pool, or call NotPooled.
func (r *Runner) Check(ctx context.Context, txs []*block.Tx) (list []app.Result, _ error) {
	for len(list) < len(txs) {
		if s, _ := r.health.now(); s.slow() != nil {
			return list, r.Status().problemOr(s.slow())
		}
		earlier := slices.Clip(list) // they go with a late piece, which could otherwise reach the pool before them
		late := func(piece []app.Result) { r.poolLate(txs, append(earlier, piece...)) }
		piece, err := r.checkPiece(ctx, txs[len(list):], late)
		if list = append(list, piece...); err != nil {
			return list, err
		}
	}
	return list, nil
}

// checkPiece returns the results of the first transactions: at least one, or an error.
func (r *Runner) checkPiece(ctx context.Context, txs []*block.Tx, late func([]app.Result)) ([]app.Result, error) {
	ctx, cancel := context.WithTimeout(ctx, checkTimeout)
	defer cancel()
	call := reader[[]app.Result]{method: "Check", lane: r.gate.checks, late: late}
	line, holdsLine := r.checked.line, false
	if !take(ctx, line) {
		return nil, errRechecking
	}
	line.Release(1)
	for {
		list, _, err := read(ctx, ctx, r, call, func() ([]app.Result, error) { return r.checkUnits(ctx, txs) })
		switch {
		case err != errGaveWay && err != errDoubted:
			return list, err
		case err == errDoubted && !holdsLine:
			if holdsLine = take(ctx, line); !holdsLine {
				return nil, errRechecking
			}
			defer line.Release(1)
		}
	}
}

// checkUnits checks one unit after the other while it holds the gate. It ends after checkTurn, so that other submissions get their turn.
func (r *Runner) checkUnits(ctx context.Context, txs []*block.Tx) (list []app.Result, _ error) {
	check := func(unit []*block.Tx) ([]app.Result, error) { return r.callCheck(r.cfg.App.Check, unit) }
	if r.checkState() != 0 {
		if r.checked.turn.Acquire(ctx, 1) != nil {
			return nil, errRechecking
		}
		defer r.checked.turn.Release(1)
		if err := r.recheck(ctx, false); err != nil {
			return nil, err
		}
		check = r.checkUncounted
	}
	begun := time.Now()
	for unit := range slices.Chunk(txs, checkUnit) {
		answers, err := check(unit)
		if err != nil {
			return list, err
		}
		list = append(list, answers...)
		if s, _ := r.health.now(); s.doubted || ctx.Err() != nil || time.Since(begun) >= checkTurn || r.gate.isOverdue() {
			break
		}
	}
	return list, nil
}

// poolLate passes on the transactions that a Foreign application has accepted when nobody waited for its answer any more.
func (r *Runner) poolLate(txs []*block.Tx, list []app.Result) {
	var accepted []*block.Tx
	for i, t := range txs[:len(list)] {
		if list[i].Code == 0 {
			accepted = append(accepted, t)
		}
	}
	if len(accepted) > 0 && r.checkState() != 0 {
		r.cfg.Late(r.calls, accepted)
	}
}

// callCheck calls Check or Recheck. It never gives a call of a Foreign application up, since the answer changes its state.
func (r *Runner) callCheck(check func(context.Context, []*block.Tx) ([]app.Result, error), txs []*block.Tx) (list []app.Result, _ error) {
	err := r.callReader("Check", r.checkState() == 0, func(ctx context.Context) (err error) {
		if list, err = check(ctx, txs); list == nil {
			list = make([]app.Result, len(txs))
		}
		if err == nil && len(list) != len(txs) {
			err = fmt.Errorf("%d results for %d transactions", len(list), len(txs))
		}
		return err
	})
	return list, err
}

var (
	errRechecking = errors.New("the application is busy with the pending transactions")
	errGaveWay    = errors.New("a block goes first")
	errDoubted    = errors.New("a call of Info goes first")
)

// checkUncounted checks new transactions after the pending ones. It does not send a transaction that the state of Check has counted already.
func (r *Runner) checkUncounted(txs []*block.Tx) ([]app.Result, error) {
	list := make([]app.Result, len(txs))
	fresh, indexes := r.checked.uncounted(txs)
	if len(fresh) > 0 {
		answers, err := r.callCheck(r.cfg.App.Check, fresh)
		if err != nil {
			return nil, err
		}
		for k, i := range indexes {
			list[i] = answers[k]
		}
	}
	r.checked.add(txs, list)
	return list, nil
}

// recheck sends the pending transactions that the state of Check has not counted. It gives way to Info, to an overdue block, and to any
// block if it is optional.
func (r *Runner) recheck(ctx context.Context, isOptional bool) error {
	for {
		s, _ := r.health.now()
		if ctx.Err() != nil || isOptional && s.height < r.cfg.Ledger.Tip().Height {
			return errRechecking
		}
		if s.doubted {
			return errDoubted
		}
		if r.gate.isOverdue() {
			return errGaveWay
		}
		txs, passed := r.checked.nextUnit(r.checkState())
		if len(txs) == 0 {
			return nil
		}
		check := r.cfg.App.Check
		if passed {
			check = r.cfg.App.(Foreign).Recheck
		}
		list, err := r.callCheck(check, txs)
		if err != nil {
			r.checked.fail(txs)
			if s, _ := r.health.now(); s.doubted { // the failure is not this submission's
				return errDoubted
			}
			return err
		}
		r.checked.pass(txs, list)
	}
}

// recheckWhileIdle rebuilds the state of Check before a submission needs it. The Cosmos SDK also simulates transactions on that state.
// It never waits, since its caller executes the blocks. A submission that has the turn does the same work.
func (r *Runner) recheckWhileIdle(ctx context.Context) {
	if r.Unavailable() != nil || !r.checked.isBehind(r.checkState()) {
		return
	}
	if r.endTurn(); !r.gate.checks.tryEnter() {
		return
	}
	if !r.checked.turn.TryAcquire(1) {
		r.gate.checks.leave()
		return
	}
	go func() {
		defer r.gate.checks.leave()
		defer r.checked.turn.Release(1)
		r.recheck(ctx, true) // the loop or the next submission continues after an error
	}()
}
