package execution

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"grapevine/app"
	"grapevine/block"
	"grapevine/internal/text/refusal"
)

const (
	// checkTimeout is how long a submission waits for the check of a unit. Its client then tries again, or turns to another peer.
	checkTimeout = 3 * time.Second
	// checkUnit is the number of transactions in one call of Check or Recheck. It is fixed, since cheap transactions say nothing about
	// the cost of the next ones.
	checkUnit = 16
	// idleClient is the client of the rechecks that no submission needs yet.
	idleClient = "recheck"
)

// Foreign is implemented by an application that follows ABCI, whose rules differ from those of package app in two ways. It cannot
// discard an executed block. And Check has a state, which counts the accepted transactions, and which Commit resets.
// Its calls of Check and Recheck do not overlap. Recheck may also come between Execute and Commit.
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
	t := r.gate.newTurn(ctx, checks)
	for unit := range slices.Chunk(txs, checkUnit) {
		if s, _ := r.health.now(); s.slow() != nil {
			t.leave()
			return list, cmp.Or(r.Status().Problem, s.slow())
		}
		if len(list) > 0 {
			t.yield()
		}
		earlier := slices.Clip(list) // they go with a late unit, which could otherwise reach the pool before them
		answers, err := r.checkInTurn(ctx, t, unit, func(answers []app.Result) { r.poolLate(txs, append(earlier, answers...)) })
		if err != nil {
			return list, err
		}
		list = append(list, answers...)
	}
	t.leave()
	return list, nil
}

// checkInTurn checks a unit. Its turns go to the pending transactions first, if the state of Check lacks some. After an error the caller
// must not use the turn.
func (r *Runner) checkInTurn(ctx context.Context, t *turn, unit []*block.Tx, late func([]app.Result)) ([]app.Result, error) {
	ctx, cancel := context.WithTimeout(ctx, checkTimeout)
	defer cancel()
	for ; ; t.yield() {
		if _, err := r.enter(ctx, ctx, t, 0); err != nil {
			return nil, err
		}
		list, err := read(ctx, t, "Check", func() ([]app.Result, error) {
			if r.checkState() == 0 {
				return r.callCheck(r.cfg.App.Check, unit)
			}
			if t.isRecheck = r.recheckUnit(); t.isRecheck {
				return nil, nil
			}
			return r.checkUncounted(unit)
		}, func(list []app.Result) {
			if list != nil {
				late(list)
			}
		})
		mayBePooledLate := errors.Is(err, errNotReturned) && r.checkState() != 0
		if mayBePooledLate {
			return nil, fmt.Errorf("%w: %w", err, refusal.ErrInDoubt)
		}
		if list != nil || err != nil {
			return list, err
		}
	}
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
	if err != nil {
		return nil, err
	}
	return list, nil
}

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

// recheckUnit sends the next pending transactions that the state of Check has not counted, and reports whether there were any. Their
// failure is not that of the submission whose turn it is.
func (r *Runner) recheckUnit() bool {
	txs, passed := r.checked.nextUnit(r.checkState())
	if len(txs) == 0 {
		return false
	}
	check := r.cfg.App.Check
	if passed {
		check = r.cfg.App.(Foreign).Recheck
	}
	if list, err := r.callCheck(check, txs); err != nil {
		r.checked.fail(txs)
	} else {
		r.checked.pass(txs, list)
	}
	return true
}

// recheckWhileIdle rebuilds the state of Check before a submission needs it, unless a block waits. The Cosmos SDK also simulates
// transactions on that state.
func (r *Runner) recheckWhileIdle(ctx context.Context) {
	for {
		changed := r.Changed()
		t := r.gate.newTurn(WithClient(ctx, idleClient), checks)
		for ; r.wantsRecheck(); t.yield() {
			if _, err := r.enter(ctx, ctx, t, 0); err != nil || !r.wantsRecheck() {
				break
			}
			t.isRecheck = r.recheckUnit()
		}
		t.leave()
		select {
		case <-changed:
		case <-ctx.Done():
			return
		}
	}
}

func (r *Runner) wantsRecheck() bool {
	s, _ := r.health.now()
	return s.height >= r.cfg.Ledger.Tip().Height && r.checked.isBehind(r.checkState())
}
