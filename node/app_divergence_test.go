package node_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/app"
	"grapevine/genesis"
	"grapevine/internal/test/testapp"
	"grapevine/ledger"
	"grapevine/node"
)

// stamped has the right hashes, and puts its own stamp into each result.
type stamped struct {
	*testapp.App
	stamp byte
}

func (s stamped) Execute(ctx context.Context, b app.Block) (app.Outcome, error) {
	out, err := s.App.Execute(ctx, b)
	for i := range out.Results {
		out.Results[i].Data = []byte{s.stamp}
	}
	return out, err
}

func newStampedNetwork(t *testing.T, stamps string) *testNetwork {
	w, _ := newAppNetwork(t, len(stamps), func(i int, c *node.Config) { c.App = stamped{c.App.(*testapp.App), stamps[i]} })
	return w
}

func TestLargeReplicasWithEqualHashesKeepServing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newStampedNetwork(t, "abcd")
		defer w.stop()
		w.commit(1, w.tx("stamped"), time.Second)
		time.Sleep(10 * time.Second)

		for i, n := range w.nodes {
			_, _, err := n.Query(t.Context(), app.Query{}, 1)
			differing := w.series(i)["grapevine_app_differing_members"]
			if err != nil || n.Ready() != nil || differing != 3 {
				t.Errorf("node %d knows of %v differing members: %v, %v", i, differing, err, n.Ready())
			}
		}
		w.commit(1, w.tx("later"), time.Second)
	})
}

// The others' claims name different heights, so they do not show that the others agree.
func TestLargeOtherResultsAreOutvotedOnABusyChain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newStampedNetwork(t, "aaba")
		defer w.stop()
		w.waitFor(15*time.Second, "node 2 is not ready", func() bool {
			w.submit(1, w.tx("load"))
			time.Sleep(100 * time.Millisecond)
			return w.nodes[2].Ready() != nil
		})
		w.awaitProblem(2, time.Second, "reset the application")
	})
}

func TestLargeNoResetIsAdvisedWithoutABetterReplica(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, apps := newAppNetwork(t, 3, nil)
		defer w.stop()
		apps[1].Diverge(1)
		apps[2].Diverge(2)
		w.commit(0, w.tx("first"), time.Second)
		w.commit(0, w.tx("second"), time.Second)
		time.Sleep(10 * time.Second)

		for _, i := range []int{1, 2} { // nobody outvotes the only orderer of an open network
			if problem := fmt.Sprint(w.nodes[i].Ready()); !strings.Contains(problem, "keep its state") || strings.Contains(problem, "reset") {
				t.Errorf("node %d reports: %s", i, problem)
			}
		}
	})
}

func TestLargeNoResetIsAdvisedAfterPruning(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, apps := newAppNetwork(t, 3, func(_ int, c *node.Config) { c.Keep = ledger.Keep{Blocks: 2} })
		defer w.stop()
		apps[2].Diverge(4)
		for range 4 {
			w.commit(0, w.tx("block"), time.Second)
		}
		w.awaitProblem(2, time.Minute, "cannot rebuild it")
	})
}

// A peer returns after its neighbour has pruned the blocks that it lacks, as after a long outage or a restore. Its operator gives it a copy
// of another peer's state. It continues at a snapshot, as it does without an application.
func TestLargeReturningPeerWithACopiedState(t *testing.T) {
	for _, hasApp := range []bool{false, true} {
		t.Run(fmt.Sprint("application=", hasApp), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				solo := genesis.Ordering{Type: "solo", Orderer: genesis.PeerID(nodeKey(0).Public())}
				r := newLongChainOf(t, 2, 5, solo, func(c *node.Config) {
					if c.Memory, c.Keep = ledger.NewMemory(), (ledger.Keep{Blocks: 20}); hasApp {
						c.App = new(testapp.App)
					}
				})
				defer r.stop()
				r.stopNode(1)
				for r.height < 60 {
					r.grow(0)
				}
				time.Sleep(time.Minute)
				r.stopNode(0) // it forgets the recent blocks that it has in memory
				r.restart(0, func(*node.Config) {})
				state := new(testapp.App)
				if hasApp {
					state = r.configs[0].App.(*testapp.App).Copy()
				}
				r.restart(1, func(c *node.Config) {
					if hasApp {
						c.App = state
					}
				})
				time.Sleep(10 * time.Minute)
				if err := r.nodes[1].Ready(); err != nil || r.nodes[1].Tip().Height != 60 {
					t.Errorf("after 10 minutes its ledger is at %d, its application at %d, and the neighbour has the blocks %d to 60: %v",
						r.nodes[1].Tip().Height, state.State().Height, r.nodes[0].Ledger().Base(), err)
				}
			})
		})
	}
}

// otherResults has the right hashes, and fails the payload "pay".
type otherResults struct{ testapp.App }

func (o *otherResults) Execute(ctx context.Context, b app.Block) (app.Outcome, error) {
	out, err := o.App.Execute(ctx, b)
	for i := range out.Results {
		if string(b.Txs[i].Payload) == "pay" {
			out.Results[i] = app.Result{Code: 11, Log: "out of gas"}
		}
	}
	return out, err
}

// One replica of four tells its clients that a transaction has failed, and the others that it has succeeded. Later blocks are equal.
func TestLargeReplicaWithOtherResults(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, _ := newAppNetwork(t, 4, func(i int, c *node.Config) {
			if i == 2 {
				c.App = new(otherResults)
			}
		})
		defer w.stop()
		tx := w.tx("pay")
		w.commit(1, tx, time.Second)
		w.commit(1, w.tx("later"), time.Second)
		time.Sleep(time.Minute)
		if ours, _, err := w.nodes[2].Result(t.Context(), tx); err == nil || len(w.nodes[2].APIApp().Status().Differing) != 3 {
			t.Errorf("node 2 serves code %d, and has the status %v", ours.Code, w.nodes[2].APIApp().Status())
		}
		if s := w.nodes[1].APIApp().Status(); s.Agreeing != 2 || s.Problem != "" {
			t.Errorf("node 1 has the status %v", s)
		}
	})
}

// timedLogs writes the time of the execution into each log. ABCI allows that: the log is not deterministic.
type timedLogs struct{ *testapp.App }

func (a timedLogs) Execute(ctx context.Context, b app.Block) (app.Outcome, error) {
	out, err := a.App.Execute(ctx, b)
	for i := range out.Results {
		out.Results[i].Log = time.Now().String()
	}
	return out, err
}

// A diverged replica restarts while the others are down, and replays to the same wrong hash. Only the text of a log differs. The
// verdict stands, since no hash was replaced.
func TestLargeAnotherLogLiftsNoVerdict(t *testing.T) {
	for _, timed := range []bool{false, true} {
		t.Run(fmt.Sprint("timed=", timed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w, apps := newAppNetwork(t, 3, func(i int, c *node.Config) {
					if i == 2 {
						if c.Dir, c.Memory = t.TempDir(), nil; timed {
							c.App = timedLogs{c.App.(*testapp.App)}
						}
					}
				})
				defer w.stop()
				apps[2].Diverge(1)
				w.commit(1, w.tx("disputed"), time.Second)
				w.awaitProblem(2, 10*time.Second, "the application has diverged")
				for i := range 3 {
					w.stopNode(i)
				}
				apps[2].Restart(0)
				w.restart(2, func(*node.Config) {})
				time.Sleep(time.Minute)
				if answer, _, err := w.nodes[2].Query(t.Context(), app.Query{}, 1); err == nil {
					t.Errorf("it answers from the state %.4x, and the others have %.4x", answer.Data, apps[0].State().Hash)
				}
			})
		})
	}
}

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
