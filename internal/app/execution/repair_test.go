package execution

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/app"
	"grapevine/internal/test/testapp"
	"grapevine/ledger"
)

// A replica has diverged up to height 3, and gets a copy of another peer's state. None of its own results is served afterwards.
func TestCopiedStateReplacesAllResults(t *testing.T) {
	for _, copied := range []uint64{2, 3, 4, 5} {
		for _, anonymous := range []bool{true, false} {
			synctest.Test(t, func(t *testing.T) {
				w := newWorld(t, t.TempDir())
				w.app.Diverge(1)
				w.grow("a", "b", "c")
				w.start()
				w.wantProblem("")
				w.stop()
				w.grow("d", "e", "f")
				w.app = &testapp.App{Anonymous: anonymous}
				for height := range copied {
					b, err := w.cfg.Ledger.Block(height + 1)
					w.must(err)
					_, err = w.app.Execute(t.Context(), app.Block{Height: b.Height, ID: b.ID(), Txs: b.Txs})
					w.must(errors.Join(err, w.app.Commit(t.Context())))
				}
				if w.cfg.App = w.app; anonymous || copied == 4 { // a crash also leaves a state one block ahead
					w.cfg.Trust = copied
				}
				w.diverged = errors.New("diverged")
				w.start()
				w.wantProblem("diverged")
				w.diverged = nil
				for range 2 {
					w.start()
					w.wantExecuted(copied + 1)
				}
			})
		}
	}
}

// A ledger does not take back the blocks that it has deleted, so another neighbour is no remedy.
func TestResetAfterPruning(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, "")
		w.grow("a", "b", "c")
		w.start()
		w.wantExecuted(1)
		w.must(w.cfg.Ledger.PruneTo(ledger.Keep{Blocks: 1}, time.Now(), 3))
		w.app.Restart(0)
		w.wantProblem("it needs the blocks from height 1 on")
		if first, err := w.cfg.Ledger.BackfillFrom(1, time.Now()); first != 0 || err != nil {
			t.Fatalf("the ledger asks for the blocks from %d on: %v", first, err)
		}
		w.wantProblem("if this peer has deleted them")
	})
}

// otherCodes fails every transaction, and has the right hashes.
type otherCodes struct{ *testapp.App }

func (o otherCodes) Execute(ctx context.Context, b app.Block) (app.Outcome, error) {
	out, err := o.App.Execute(ctx, b)
	out.Results = []app.Result{{Code: 11}}
	return out, err
}

// No other peer can tell that the replay is wrong: the network is small, or all replicas have got the same changed program.
func TestContradictingReplayNeedsConsent(t *testing.T) {
	for height, text := range map[uint64]string{2: "the replay of block 2 gives the hash", 1: "the replay of block 1 gives other codes or data"} {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld(t, t.TempDir())
			w.grow("a", "b", "c")
			w.start()
			w.wantExecuted(1)
			w.stop()
			before := w.app.State().Hash
			if w.app.Diverge(2); height == 1 {
				w.cfg.App = otherCodes{w.app}
			}
			w.app.Restart(0)
			w.start()
			w.wantProblem(text)
			w.wantProblem(fmt.Sprint("--app-trust ", height))
			if r, _ := w.runner.Record(3); r == nil || !bytes.Equal(r.Hash, before) || w.app.State().Height != height-1 {
				t.Errorf("the application is at height %d, and the last record is %+v", w.app.State().Height, r)
			}
			w.cfg.Trust = height
			w.start()
			w.wantProblem("")
		})
	}
}

// otherHash reports another hash in Info than in Execute.
type otherHash struct {
	app.Application
	hash []byte
}

func (o otherHash) Info(ctx context.Context, n app.Network) (app.State, error) {
	s, err := o.Application.Info(ctx, n)
	s.Hash = o.hash
	return s, err
}

// The application names the right block, and a hash that contradicts the one that this peer has stored for that block. The peer
// refuses the state, as it does if State.Block is empty, and keeps its results.
func TestContradictingStateIsRefused(t *testing.T) {
	for name, hash := range map[string][]byte{"damaged state": []byte("damaged"), "Info leaves Hash out": nil} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWorld(t, t.TempDir())
				w.app.Anonymous = false
				w.grow("a", "b", "c")
				w.start()
				w.wantExecuted(1)
				w.stop()
				w.cfg.App = otherHash{w.app, hash}
				w.start()
				time.Sleep(time.Minute)
				_, err := w.runner.Results(t.Context(), 1)
				if problem := w.runner.Status().Problem; problem == nil || err != nil {
					t.Errorf("the peer's problem is: %v; the results of block 1: %v", problem, err)
				}
			})
		})
	}
}
