package node_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/app"
	"grapevine/block"
	"grapevine/chain"
	"grapevine/genesis"
	"grapevine/internal/admin/repair"
	"grapevine/internal/api/cause"
	"grapevine/internal/test/testapp"
	"grapevine/internal/test/testkit"
	"grapevine/internal/text/refusal"
	"grapevine/ledger"
	"grapevine/mempool"
	"grapevine/node"
)

// newAppNetwork is newTestNetwork with an application at each node.
func newAppNetwork(t *testing.T, n int, change func(i int, c *node.Config)) (*testNetwork, []*testapp.App) {
	t.Helper()
	apps := make([]*testapp.App, n)
	w := newTestNetwork(t, n, func(i int, c *node.Config) {
		apps[i] = new(testapp.App)
		if c.App, c.Memory = apps[i], ledger.NewMemory(); change != nil {
			change(i, c)
		}
	})
	t.Cleanup(func() {
		for i, a := range apps {
			if err := a.Violations(); err != nil {
				t.Errorf("application %d: %v", i, err)
			}
		}
	})
	for i := range n {
		w.awaitReadyAt(i)
	}
	return w, apps
}

func (w *testNetwork) awaitReadyAt(i int) {
	w.t.Helper()
	w.waitFor(time.Minute, fmt.Sprintf("node %d is ready", i), func() bool { return w.nodes[i].Ready() == nil })
}

// awaitProblem waits until a node is not ready for a reason with the given text, and returns how long that took.
func (w *testNetwork) awaitProblem(i int, most time.Duration, text string) time.Duration {
	w.t.Helper()
	return w.waitFor(most, fmt.Sprintf("node %d reports %q", i, text), func() bool { return strings.Contains(fmt.Sprint(w.nodes[i].Ready()), text) })
}

func TestApplicationExecutesAndAnswers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, apps := newAppNetwork(t, 2, nil)
		defer w.stop()
		w.commit(1, w.change(0, chain.Step{Action: chain.SetMaxBlockTxs, Value: 50}), time.Minute)
		good, failing, refused := w.tx("good"), w.tx("fail"), w.tx("refuse")
		verdicts, err := w.nodes[1].Submit(t.Context(), []*block.Tx{good, refused, failing})
		if err != nil {
			t.Fatal(err)
		}
		if r, ok := errors.AsType[*app.Refusal](verdicts[1].Err); !ok || r.Code != testapp.CodeRefused || verdicts[2].Status != mempool.Accepted {
			t.Fatalf("the verdicts are %v", verdicts)
		}
		w.nodes[0].Offer(time.Now(), []*block.Tx{refused}) // as from a peer without this check
		for _, tx := range []*block.Tx{good, failing, refused} {
			got, height, err := w.nodes[1].Result(t.Context(), tx)
			if err != nil || !reflect.DeepEqual(got, testapp.Result(tx)) {
				t.Fatalf("the result of %q is %+v, %v", tx.Payload, got, err)
			}
			if _, at, err := w.nodes[0].Query(t.Context(), app.Query{}, height); err != nil || at < height {
				t.Errorf("a query for height %d reflects height %d: %v", height, at, err)
			}
		}
		if verdicts, _ := w.nodes[1].Submit(t.Context(), []*block.Tx{refused}); verdicts[0].Status != mempool.Committed {
			t.Errorf("a committed transaction that Check refuses is %v", verdicts[0])
		}
		answer, height, err := w.nodes[1].Query(t.Context(), app.Query{}, 0)
		if s := apps[0].State(); err != nil || height != s.Height || !bytes.Equal(answer.Data, s.Hash) {
			t.Errorf("the answer is %x at height %d, and the other replica has %+v: %v", answer.Data, height, s, err)
		}
		never := w.sender.SignTx(w.genesis.ID(), block.TxFields{Expiry: height})
		if _, _, err := w.nodes[1].Result(t.Context(), never); !errors.Is(err, block.ErrExpired) {
			t.Errorf("the result of an expired transaction: %v", err)
		}
	})
}

// The application of the only orderer hangs.
func TestHangingApplicationHoldsNothingUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, apps := newAppNetwork(t, 2, nil)
		release := make(chan struct{})
		defer close(release)
		defer w.stop()
		apps[0].SetHook(func(_ context.Context, point string, _ uint64) error {
			if point == "Execute" {
				<-release
			}
			return nil
		})
		w.commit(1, w.tx("first"), time.Second)
		w.awaitProblem(0, 6*time.Second, "has not returned from Execute")
		if note := w.nodes[0].DegradedReason(); note != "" {
			t.Errorf("the orderer tells its clients: %s", note)
		}
		w.commit(1, w.tx("second"), time.Second)
		verdicts, err := w.nodes[0].Submit(t.Context(), []*block.Tx{w.tx("third")})
		if err != nil || cause.Code(block.KindPayload, verdicts[0].Err) != refusal.AppUnavailable {
			t.Errorf("the verdict is %v, %v", verdicts, err)
		}
		w.commit(0, w.change(0, chain.Step{Action: chain.SetMaxBlockTxs, Value: 50}), time.Second)
		begun := time.Now()
		w.stopNode(0)
		testkit.AtMost(t, "time to stop", time.Since(begun), 3*time.Second)
	})
}

// One of four replicas diverges, in an idle network and in a busy one.
func TestLargeDivergedReplicaReportsIt(t *testing.T) {
	for _, interval := range []time.Duration{0, 20 * time.Millisecond} {
		synctest.Test(t, func(t *testing.T) {
			log := new(testkit.Buffer)
			w, apps := newAppNetwork(t, 4, func(i int, c *node.Config) {
				if i == 2 {
					c.Logger = slog.New(slog.NewTextHandler(log, nil))
				}
			})
			defer w.stop()
			apps[2].Diverge(2)
			w.commit(1, w.tx("agreed"), time.Second)
			time.Sleep(time.Second)
			begun := time.Now()
			for w.submit(1, w.tx("disputed")); interval > 0 && w.nodes[2].Ready() == nil && time.Since(begun) < 10*time.Second; time.Sleep(interval) {
				w.submit(1, w.tx("load"))
			}
			w.awaitProblem(2, 10*time.Second-time.Since(begun), "the application has diverged: 3 of 4 members")
			first := uint64(w.series(2)["grapevine_app_diverged_height"])
			t.Logf("with a block every %v (0: idle): reported after %v, at height %d: %v", interval, time.Since(begun), w.nodes[2].Tip().Height, w.nodes[2].Ready())
			if first < 2 || interval == 0 && first != 2 || !log.HasLine("level=ERROR", "the application has diverged", fmt.Sprint("first_known_height=", first)) {
				t.Errorf("the first known height is %d, and the log has:\n%s", first, log.String())
			}
			if _, _, err := w.nodes[2].Query(t.Context(), app.Query{}, 0); err == nil {
				t.Error("the diverged replica answers a query")
			}
			ours, _ := w.nodes[2].APIApp().Results(t.Context(), 2)
			if theirs, _ := w.nodes[1].APIApp().Results(t.Context(), 2); ours.Of != nil || len(ours.Hash) == 0 || bytes.Equal(ours.Hash, theirs.Hash) {
				t.Errorf("to find the block, the operator gets %+v from the diverged replica, and %+v from another", ours, theirs)
			}
			time.Sleep(5 * time.Second)
			for _, i := range []int{0, 1, 3} {
				if err := w.nodes[i].Ready(); err != nil || w.series(i)["grapevine_app_differing_members"] != 1 {
					t.Errorf("node %d knows of %v differing members: %v", i, w.series(i)["grapevine_app_differing_members"], err)
				}
			}
			last := w.tx("the others continue")
			w.submit(3, last)
			if _, _, err := w.nodes[0].Result(t.Context(), last); err != nil {
				t.Error(err)
			}
			apps[2].Diverge(0)
			apps[2].Restart(0)
			w.awaitReadyAt(2)
		})
	}
}

// A node keeps two blocks. It deletes none that its application needs, also while that is down.
func TestLargeBlocksAreKeptForTheApplication(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, apps := newAppNetwork(t, 3, func(i int, c *node.Config) {
			if i > 0 {
				c.Keep, c.App.(*testapp.App).Volatile = ledger.Keep{Blocks: 2}, i == 2
			}
		})
		defer w.stop()
		grow := func(blocks int) {
			for range blocks {
				height := w.nodes[0].Tip().Height + 1
				w.submit(0, w.tx("block"))
				w.waitFor(time.Minute, "node 1 has the block", func() bool { return w.nodes[1].Tip().Height == height })
			}
			time.Sleep(4 * time.Second)
		}
		wantBase := func(i int, want uint64, when string) {
			t.Helper()
			if err := w.nodes[i].PruneNow(ledger.Keep{Blocks: 2}); err != nil || w.nodes[i].Ledger().Base() != want {
				t.Errorf("%s, the oldest block is %v, want %v: %v", when, w.nodes[i].Ledger().Base(), want, err)
			}
		}
		grow(4)
		wantBase(1, 3, "with a durable application")
		wantBase(2, 1, "with an application in memory")
		apps[1].Kill()
		grow(4)
		wantBase(1, 5, "while the application is down")
		w.stopNode(1)
		w.restart(1, func(*node.Config) {})
		grow(1)
		wantBase(1, 5, "after a start without an answer of the application")

		apps[1].Restart(4)
		grow(1)
		wantBase(1, 9, "after the application has returned")
		if got, want := apps[1].State(), apps[0].State(); !reflect.DeepEqual(got, want) {
			t.Errorf("the states are %+v and %+v", got, want)
		}
	})
}

// The results are in the home. While they are there, a node without an application keeps its blocks.
func TestLargeResultsInTheHome(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, apps := newAppNetwork(t, 1, func(_ int, c *node.Config) {
			c.Dir, c.NewChain, c.Alone, c.Keep = t.TempDir(), true, true, ledger.Keep{Blocks: 2}
		})
		defer w.stop()
		tx := w.tx("fail")
		w.commit(0, tx, time.Second)
		synctest.Wait()
		w.stopNode(0)
		if v, err := node.Verify(w.configs[0], nil); err != nil || !strings.Contains(fmt.Sprint(v.Parts), fmt.Sprintf("hash at height 1 is %x", apps[0].State().Hash)) {
			t.Errorf("Verify finds %v: %v", v.Parts, err)
		}
		w.restart(0, func(*node.Config) {})
		if r, _, err := w.nodes[0].Result(t.Context(), tx); err != nil || r.Code != testapp.CodeFailed {
			t.Errorf("after a restart the result is %+v, %v", r, err)
		}
		for _, hasResults := range []bool{true, false} {
			w.stopNode(0)
			if !hasResults {
				if err := os.RemoveAll(filepath.Join(w.configs[0].Dir, "results")); err != nil {
					t.Fatal(err)
				}
			}
			w.restart(0, func(c *node.Config) { c.App = nil })
			if mayDelete := w.nodes[0].Ledger().MaySkipTo(100, time.Now()); mayDelete == hasResults {
				t.Errorf("the home has results: %v; the ledger may delete its blocks: %v", hasResults, mayDelete)
			}
		}
	})
}

// A newcomer begins at a snapshot, and fetches the older blocks for its application although it keeps only a few.
func TestLargeNewcomerWithApplication(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		founder := new(testapp.App)
		solo := genesis.Ordering{Type: "solo", Orderer: genesis.PeerID(nodeKey(0).Public())}
		r := newLongChainOf(t, 1, 60, solo, func(c *node.Config) { c.App, c.Memory = founder, ledger.NewMemory() })
		defer r.stop()
		join := func(a *testapp.App) int {
			return r.joinWith(func(c *node.Config) {
				c.App, c.Dir, c.Memory, c.Keep = a, "", ledger.NewMemory(), ledger.Keep{Blocks: 20}
			}, 0)
		}
		newcomer := new(testapp.App)
		first := join(newcomer)
		r.waitFor(time.Minute, "the newcomer has the state", func() bool { return reflect.DeepEqual(newcomer.State(), founder.State()) })
		r.awaitReadyAt(first)
		r.nodes[0].SetKeep(ledger.Keep{Blocks: 20})
		time.Sleep(30 * time.Second)
		if base := r.nodes[first].Ledger().Base(); base != 41 {
			t.Errorf("the newcomer's oldest block is %v, want 41", base)
		}

		r.stopNode(first)
		late := join(new(testapp.App))
		time.Sleep(time.Minute)
		r.awaitProblem(late, time.Second, "no neighbour is sending older blocks")
		r.grow(0, late)
		r.stopNode(late)
		r.restart(late, func(c *node.Config) { c.App = newcomer }) // a copy of another peer's state
		r.awaitReadyAt(late)
		if got := newcomer.State().Height; got != 61 || newcomer.Violations() != nil {
			t.Errorf("the copy is at height %d, want 61: %v", got, newcomer.Violations())
		}
	})
}

// Two of three replicas are wrong, and their operators remove them. Nobody refutes their verdict, so its text must have the remedy.
func TestLargeWrongMajorityRemovesItsApplications(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, apps := newAppNetwork(t, 3, func(i int, c *node.Config) {
			if i == 2 {
				c.Dir, c.Memory = t.TempDir(), nil
			}
		})
		defer w.stop()
		apps[0].Diverge(1)
		apps[1].Diverge(1)
		w.commit(1, w.tx("disputed"), time.Second)
		w.awaitProblem(2, 10*time.Second, "the application has diverged")
		for i := range 2 {
			w.stopNode(i)
			w.restart(i, func(c *node.Config) { c.App = nil })
		}
		apps[2].Restart(0)
		time.Sleep(10 * time.Second)
		w.awaitProblem(2, time.Second, "run peer reset verdict")
		w.stopNode(2)
		if _, err := repair.Reset(w.configs[2].Dir, "verdict"); err != nil {
			t.Fatal(err)
		}
		w.restart(2, func(*node.Config) {})
		w.awaitReadyAt(2)
	})
}

// A diverged peer restarts while no other peer can tell it again.
func TestLargeDivergenceSurvivesARestart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, apps := newAppNetwork(t, 3, func(i int, c *node.Config) {
			if i == 2 {
				c.Dir, c.Memory = t.TempDir(), nil
			}
		})
		defer w.stop()
		apps[2].Diverge(1)
		tx := w.tx("disputed")
		w.commit(1, tx, time.Second)
		w.awaitProblem(2, 10*time.Second, "the application has diverged")
		for i := range 3 {
			w.stopNode(i)
		}
		w.restart(2, func(*node.Config) {})
		for range 2 {
			if _, _, err := w.nodes[2].Query(t.Context(), app.Query{}, 0); !strings.Contains(fmt.Sprint(err), "has diverged: 2 of 3 members") {
				t.Errorf("the query's error is %v", err)
			}
			if r, _, err := w.nodes[2].Result(t.Context(), tx); err == nil {
				t.Errorf("it serves the result %+v", r)
			}
			time.Sleep(2 * time.Second)
		}
		apps[2].Diverge(0)
		apps[2].Restart(0)
		time.Sleep(3 * time.Second)
		w.stopNode(2)
		w.restart(2, func(*node.Config) {})
		if _, _, err := w.nodes[2].Query(t.Context(), app.Query{}, 1); err != nil {
			t.Errorf("after the repair: %v", err)
		}
		w.stopNode(2)
		if err := os.WriteFile(filepath.Join(w.configs[2].Dir, "results", "diverged"), []byte("1 2"), 0o644); err != nil {
			t.Fatal(err)
		}
		if _, err := node.Verify(w.configs[2], nil); !strings.Contains(fmt.Sprint(err), "diverged is damaged") {
			t.Errorf("Verify of a damaged verdict: %v", err)
		}
	})
}
