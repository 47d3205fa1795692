package node_test

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/app"
	"grapevine/internal/test/testapp"
	"grapevine/node"
)

// interrupted stops at block 2 until it is resumed, as if its peer had been killed. With atOnce it applies a block in Execute, which
// package app allows, and the peer gets no outcome. Otherwise the peer stores the outcome, and Commit does not arrive.
type interrupted struct {
	*testapp.App
	atOnce           bool
	stopped, resumed atomic.Bool
}

var errInterrupted = errors.New("interrupted")

func (a *interrupted) Info(ctx context.Context, n app.Network) (app.State, error) {
	if a.stopped.Load() && !a.resumed.Load() {
		return app.State{}, errInterrupted
	}
	return a.App.Info(ctx, n)
}

func (a *interrupted) Execute(ctx context.Context, b app.Block) (app.Outcome, error) {
	o, err := a.App.Execute(ctx, b)
	if a.stopped.Store(b.Height == 2 && !a.resumed.Load()); a.atOnce && err == nil {
		if err = a.App.Commit(ctx); a.stopped.Load() {
			err = errInterrupted
		}
	}
	return o, err
}

func (a *interrupted) Commit(ctx context.Context) error {
	switch {
	case a.atOnce:
		return nil
	case a.stopped.Load():
		return errInterrupted
	}
	return a.App.Commit(ctx)
}

// A replica has diverged at block 1, and its peer crashes during block 2. Nobody repairs the state, and the other peers are down.
func TestLargeCrashLiftsNoVerdict(t *testing.T) {
	for _, name := range []string{"deterministic", "applies at once", "not deterministic"} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var victim *interrupted
				w, apps := newAppNetwork(t, 3, func(i int, c *node.Config) {
					if i == 2 {
						victim = &interrupted{App: c.App.(*testapp.App), atOnce: name == "applies at once"}
						c.Dir, c.Memory, c.App, victim.Anonymous = t.TempDir(), nil, victim, false
					}
				})
				defer w.stop()
				apps[2].Diverge(1)
				w.commit(1, w.tx("disputed"), time.Second)
				w.awaitProblem(2, 10*time.Second, "the application has diverged")
				w.commit(1, w.tx("interrupted"), time.Second)
				time.Sleep(5 * time.Second)
				for i := range 3 {
					w.stopNode(i)
				}
				if victim.resumed.Store(true); name == "not deterministic" {
					apps[2].Diverge(2)
				}
				w.restart(2, func(*node.Config) {})
				time.Sleep(time.Minute)
				if answer, height, err := w.nodes[2].Query(t.Context(), app.Query{}, 2); err == nil {
					t.Errorf("it answers at height %d from the state %x, and the others have %x; its readiness: %v", height, answer.Data, apps[0].State().Hash, w.nodes[2].Ready())
				}
			})
		})
	}
}
