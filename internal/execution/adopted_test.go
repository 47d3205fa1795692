package execution

import (
	"bytes"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/app"
)

// The peer once lost the results of block 2 in a crash, and adopted the state. Later the application is reset, and a changed program
// gives another hash from block 3 on. TestContradictingReplayNeedsConsent has the same without the crash.
func TestReplayOfAnAdoptedBlockKeepsLaterResults(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, t.TempDir())
		w.grow("a")
		w.start()
		w.wantExecuted(1)
		w.stop()
		w.grow("b", "c", "d")
		b, err := w.cfg.Ledger.Block(2)
		w.must(err)
		_, err = w.app.Execute(t.Context(), app.Block{Height: 2, ID: b.ID(), Txs: b.Txs})
		w.must(err)
		w.must(w.app.Commit(t.Context()))
		w.start()
		w.wantProblem("")
		w.stop()
		before := w.app.State().Hash
		w.app.Diverge(3)
		w.app.Restart(0)
		w.start()
		time.Sleep(time.Minute)
		if r, _ := w.runner.Record(4); r == nil || !bytes.Equal(r.Hash, before) || w.runner.Status().Problem == nil {
			t.Errorf("block 4 had the hash %.4x; now the application has %.4x, and the peer's problem is %v", before, w.app.State().Hash, w.runner.Status().Problem)
		}
	})
}

// Nobody has found fault with the results of block 1. Those of the last block wait for the application's word.
func TestCopiedStateKeepsEarlierResults(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, t.TempDir())
		w.app.Anonymous = false
		w.grow("a")
		w.start()
		w.wantExecuted(1)
		w.stop()
		w.grow("b", "c", "d")
		for height := uint64(2); height <= 3; height++ {
			b, err := w.cfg.Ledger.Block(height)
			w.must(err)
			_, err = w.app.Execute(t.Context(), app.Block{Height: height, ID: b.ID(), Txs: b.Txs})
			w.must(errors.Join(err, w.app.Commit(t.Context())))
		}
		want := func(errs ...error) {
			t.Helper()
			for i, want := range errs {
				if _, err := w.runner.Results(t.Context(), uint64(i+1)); !errors.Is(err, want) {
					t.Errorf("the results of block %d: %v, want %v", i+1, err, want)
				}
			}
		}
		w.start()
		w.wantProblem("")
		want(nil, ErrUnknown, ErrUnknown, nil)
		w.app.Kill()
		w.start()
		w.wantProblem("connection refused")
		want(nil, ErrPending, ErrPending, ErrPending)
		w.app.Restart(0)
		w.wantProblem("")
		want(nil, ErrUnknown, ErrUnknown, nil)
	})
}
