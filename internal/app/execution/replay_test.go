package execution

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/app"
	"grapevine/internal/test/testapp"
)

// atOnce keeps its state in memory, and applies a block in Execute, as package app allows. It has no hash, which is optional.
type atOnce struct {
	testapp.App
	code            uint32 // of each transaction
	height, applied uint64
}

func (a *atOnce) Info(context.Context, app.Network) (app.State, error) {
	return app.State{Height: a.height}, nil
}

func (a *atOnce) Execute(_ context.Context, b app.Block) (app.Outcome, error) {
	if a.height = b.Height; a.code == 0 {
		a.applied++
	}
	return app.Outcome{Results: []app.Result{{Code: a.code}}}, nil
}

func (a *atOnce) Commit(context.Context) error { return nil }

// A changed program fails the transactions that had succeeded. Its Info then reports the height of the block that the peer has refused.
func TestRefusedReplayIsNotAcceptedByTheNextInfo(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, "")
		w.cfg.App = &atOnce{}
		w.grow("a", "b", "c")
		w.start()
		w.wantProblem("")
		changed := &atOnce{code: 11}
		w.cfg.App = changed
		w.start()
		time.Sleep(time.Minute)
		if s := w.runner.Status(); s.Problem == nil {
			r, _ := w.runner.Results(t.Context(), 3)
			w.stop()
			t.Errorf("the peer is ready at height %d and serves code %d, and its application has applied %d of 3 transactions", s.Height, r.Result(0).Code, changed.applied)
		}
	})
}

// The application outlives the peer. Either remedy ends the refusal for good.
func TestRefusedReplayIsNotAcceptedByTheNextRun(t *testing.T) {
	for _, isTrusted := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld(t, t.TempDir())
			w.cfg.App = &atOnce{}
			w.grow("a", "b")
			w.start()
			w.wantProblem("")
			w.cfg.App = &atOnce{code: 11}
			for range 2 {
				w.start()
				w.wantProblem("--app-trust 1")
			}
			want := uint32(0)
			if isTrusted {
				w.cfg.Trust, want = 1, 11
			} else {
				w.cfg.App = &atOnce{}
			}
			for range 2 {
				w.start()
				w.wantProblem("")
				w.cfg.Trust = 0
			}
			if r, err := w.runner.Results(t.Context(), 2); err != nil || r.Result(0).Code != want {
				t.Errorf("the results of block 2 are %+v, %v: want code %d", r, err, want)
			}
		})
	}
}

// The peer has begun with a copied state at height 4. A recovery discards the blocks from 2 on, and the application is reset.
func TestCopyOfAnAbandonedBranchHidesNoResults(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, "")
		w.grow("a", "b", "c", "d")
		first, err := w.cfg.Ledger.Block(1)
		w.must(err)
		w.start()
		w.wantExecuted(1)
		w.stop()
		w.openStore()
		w.cfg.Trust = 4
		w.start()
		w.wantExecuted(5)
		w.stop()
		w.newLedger()
		w.must(w.cfg.Ledger.Append(first))
		w.app.Restart(0)
		w.cfg.Trust = 0
		w.start()
		w.wantProblem("")
		w.grow("new")
		w.wantProblem("")
		if _, err := w.runner.Results(t.Context(), 2); errors.Is(err, ErrUnknown) {
			t.Errorf("the peer is ready, and has just executed a new block: %v", err)
		}
	})
}
