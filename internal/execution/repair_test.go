package execution

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/app"
	"grapevine/internal/testapp"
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
				if w.cfg.App = w.app; anonymous {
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
