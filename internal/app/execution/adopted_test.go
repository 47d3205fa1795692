package execution

import (
	"bytes"
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/app"
	"grapevine/internal/test/testapp"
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
		w.grow("a", "b")
		w.start()
		w.wantExecuted(1)
		w.stop()
		w.grow("c", "d", "e")
		for height := uint64(3); height <= 4; height++ {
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
		want(nil, ErrUnknown, ErrUnknown, ErrUnknown, nil)
		w.app.Kill()
		w.start()
		w.wantProblem("connection refused")
		want(nil, ErrPending, ErrPending, ErrPending, ErrPending)
		w.app.Restart(0)
		w.wantProblem("")
		want(nil, ErrUnknown, ErrUnknown, ErrUnknown, nil)
	})
}

// The peer has the results of three blocks, as from a backup, and the operator vouches for a state.
func TestTrustedStateDeletesOnlyDoubtfulResults(t *testing.T) {
	for name, c := range map[string]struct {
		height     uint64
		isWrong    bool // the results
		isDisputed bool
		isRefused  bool // a replay of block 2
	}{
		"ahead":           {height: 5},
		"one block ahead": {height: 4},
		"contradicting":   {height: 3, isWrong: true},
		"disputed":        {height: 5, isWrong: true, isDisputed: true},
		"refused":         {height: 5, isWrong: true, isRefused: true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWorld(t, t.TempDir())
				var want error
				if c.isWrong {
					w.app.Diverge(2)
					want = ErrUnknown
				}
				w.grow("a", "b", "c")
				w.start()
				w.wantProblem("")
				w.stop()
				if c.isRefused {
					w.must(w.runner.refused.set(2))
				}

				w.grow("d", "e", "f")
				w.useCopyAt(c.height)
				w.cfg.Trust = c.height
				w.cfg.IsDisputed = func() bool { return c.isDisputed }
				w.start()
				w.wantProblem("")

				_, err := w.runner.Results(t.Context(), 2)
				if !errors.Is(err, want) {
					t.Errorf("the results of block 2: %v, want %v", err, want)
				}
			})
		})
	}
}

// useCopyAt replaces the application by one that has the right state at a height, and names no block.
func (w *world) useCopyAt(height uint64) {
	w.app = &testapp.App{Anonymous: true}
	w.cfg.App = w.app
	for below := range height {
		b, err := w.cfg.Ledger.Block(below + 1)
		w.must(err)
		_, err = w.app.Execute(w.t.Context(), app.Block{Height: b.Height, ID: b.ID(), Txs: b.Txs})
		w.must(err)
		w.must(w.app.Commit(w.t.Context()))
	}
}

// crashing gives block 2 a wrong result, and cannot commit it.
type crashing struct {
	*testapp.App
	height uint64
}

func (c *crashing) Execute(ctx context.Context, b app.Block) (app.Outcome, error) {
	out, err := c.App.Execute(ctx, b)
	if c.height = b.Height; err == nil && b.Height == 2 {
		out.Results[0].Code, out.Hash = 77, []byte("wrong")
	}
	return out, err
}

func (c *crashing) Commit(ctx context.Context) error {
	if c.height == 2 {
		return errors.New("crash")
	}
	return c.App.Commit(ctx)
}

// The operator replaces an application that cannot commit block 2 by a copy of another peer's state.
func TestCopyDoesNotMakeUncommittedResultsFinal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, healthy := newWorld(t, ""), new(testapp.App)
		w.grow("a", "b", "c", "d", "e")
		w.cfg.App = healthy // the other peer
		w.start()
		w.wantProblem("")
		w.dir, w.cfg.App = t.TempDir(), &crashing{App: new(testapp.App)}
		w.start()
		w.wantProblem("crash")
		if _, err := w.runner.Results(t.Context(), 2); !errors.Is(err, ErrPending) {
			t.Fatal(err)
		}
		w.cfg.App = healthy
		w.start()
		w.wantProblem("")
		if r, err := w.runner.Results(t.Context(), 2); err == nil && r.Result(0).Code == 77 {
			t.Errorf("the ready peer serves the code %d and the hash %q for block 2, which no application has committed", r.Result(0).Code, r.Hash)
		}
	})
}
