package node_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"sync/atomic"
	"testing"
	"time"

	"grapevine/internal/admin/repair"
	"grapevine/internal/test/testapp"
	"grapevine/internal/test/testkit"
	"grapevine/node"
)

var prunedPair = stateOptions{peers: 2, keep: 1, lifetime: 20}

// pruneFarAhead lets the running peers prune the next block of a stopped one, also from their caches.
func (w *stateNetwork) pruneFarAhead() {
	w.grow(150)
	time.Sleep(2 * time.Minute)
	w.prunedPeriods()
}

func TestLargePeerWhoseRestoreHasFailedKeepsItsStateAndLedgerAfterAnAbsence(t *testing.T) {
	withSnapshots(t, stateOptions{peers: 2, lifetime: 20}, func(t *testing.T, w *stateNetwork) {
		w.certifiedPeriod()
		w.reset(1, func(c *node.Config) { c.App, c.Keep.Blocks = unableToRestore{w.apps[1]}, 1 })
		w.awaitEqualStates()
		w.awaitSnapshotProblem(1, "a restore has failed")
		w.reconfigure(0, func(c *node.Config) { c.Keep.Blocks = 1 })
		w.awaitEqualStates()
		w.down(1)
		h := w.apps[1].State().Height
		w.pruneFarAhead()
		w.up(1, asBefore)
		time.Sleep(2 * time.Minute)
		if got := w.apps[1].State().Height; got < h || w.base(1) > 1 {
			t.Errorf("the state had height %d and has %d, and the ledger begins at %d", h, got, w.base(1))
		}
	})
}

func TestLargeStateThatIsPutBackAfterAnAbsenceSurvives(t *testing.T) {
	withSnapshots(t, prunedPair, func(t *testing.T, w *stateNetwork) {
		w.prunedPeriods()
		w.down(1)
		aside := w.apps[1].Copy()
		h := aside.State().Height
		w.pruneFarAhead()
		w.apps[1].Restart(0)
		w.up(1, func(c *node.Config) { c.App = unableToRestore{w.apps[1]} })
		w.awaitSnapshotProblem(1, "a restore has failed")

		w.down(1)
		w.apps[1].App = aside
		w.up(1, asBefore)
		time.Sleep(2 * time.Minute)
		if got := aside.State().Height; got < h {
			t.Errorf("the state that was put back had height %d, and has %d", h, got)
		}
	})
}

// swappingAtTheEnd leaves its state as it is until a restore ends, which it never does.
type swappingAtTheEnd struct {
	*testapp.Snapshotting
	reached *atomic.Bool
}

func (a swappingAtTheEnd) Restore(ctx context.Context, _ io.Reader) error {
	a.reached.Store(true)
	return untilCancelled(ctx)
}

func TestLargeInterruptedRestoreAfterAnAbsenceIsRepeated(t *testing.T) {
	withSnapshots(t, prunedPair, func(t *testing.T, w *stateNetwork) {
		w.prunedPeriods()
		w.down(1)
		w.pruneFarAhead()

		var reached atomic.Bool
		w.up(1, func(c *node.Config) { c.App = swappingAtTheEnd{w.apps[1], &reached} })
		w.waitFor(3*time.Minute, "the restore begins", reached.Load)
		w.reconfigure(1, func(c *node.Config) { c.App = w.apps[1] })
		w.wantRestores(1, 1)
	})
}

// failingFrom cannot restore the snapshots from a height on.
type failingFrom struct {
	*testapp.Snapshotting
	height uint64
}

func (f failingFrom) Restore(ctx context.Context, r io.Reader) error {
	if err := f.Snapshotting.Restore(ctx, r); err != nil || f.State().Height < f.height {
		return err
	}
	f.Restart(0)
	return errors.New("unknown record")
}

func TestLargeOnlyReadableSnapshotOutlastsLaterOnes(t *testing.T) {
	withSnapshots(t, stateOptions{peers: 2, keep: 1}, func(t *testing.T, w *stateNetwork) {
		older, newer := w.prunedPeriods()
		for i, a := range w.apps {
			w.reset(i, func(c *node.Config) { c.App = failingFrom{a, newer} })
			w.awaitEqualStates()
		}
		w.certifiedPeriod()
		time.Sleep(30 * time.Second)
		w.reset(1, asBefore)
		w.awaitEqualStates()
		if base := w.base(1); base != older {
			t.Errorf("the ledger begins at %d, want %d", base, older)
		}
	})
}

// Each failure leaves a state of the snapshot's height. The application is embedded, so each reset restarts the peer too.
func TestLargeEachResetAfterAFailedRestoreLeadsToAnOlderSnapshot(t *testing.T) {
	withSnapshots(t, stateOptions{peers: 2, keep: 1}, func(t *testing.T, w *stateNetwork) {
		readable, newer := w.prunedPeriods()
		w.onPoint(1, "Restoring", func(context.Context) error {
			if w.apps[1].State().Height > readable {
				return errors.New("unknown record")
			}
			return nil
		})

		resetUntilRestored := func(failing ...uint64) {
			for _, height := range failing {
				w.reset(1, asBefore)
				w.awaitProblem(1, time.Minute, fmt.Sprint(asksWhoseStateItIs, " ", height))
				w.awaitProblem(1, time.Minute, "unknown record")
			}
			w.reset(1, asBefore)
			w.awaitEqualStates()
		}
		resetUntilRestored(newer)

		third, fourth := w.certifiedPeriod(), w.certifiedPeriod()
		resetUntilRestored(fourth, third)
	})
}

func TestLargeFailedRestoreOutlastsAResetOfTheResults(t *testing.T) {
	for _, part := range []string{"verdict", "results"} {
		t.Run(part, func(t *testing.T) {
			withSnapshots(t, stateOptions{peers: 2}, func(t *testing.T, w *stateNetwork) {
				w.certifiedPeriod()
				w.reset(1, func(c *node.Config) { c.App, c.Keep.Blocks = unableToRestore{w.apps[1]}, 1 })
				w.awaitEqualStates()
				w.down(1)
				testkit.Must(repair.Reset(w.configs[1].Dir, part))
				if part == "results" {
					w.apps[1].Restart(0)
					w.up(1, func(c *node.Config) { c.SnapshotInterval = 0 })
					w.awaitEqualStates()
					w.down(1)
				}
				w.up(1, func(c *node.Config) { c.SnapshotInterval = snapshotPeriod })
				w.awaitEqualStates()
				w.certifiedPeriod()
				time.Sleep(time.Minute)
				if w.base(1) > 1 {
					t.Errorf("the ledger begins at %d", w.base(1))
				}
			})
		})
	}
}

func TestLargeResetOfTheSnapshotsMakesNoPartialStateReady(t *testing.T) {
	withSnapshots(t, stateOptions{peers: 2}, func(t *testing.T, w *stateNetwork) {
		w.certifiedPeriod()
		await := w.onPoint(1, "Restoring", untilCancelled)
		w.reset(1, asBefore)
		await()
		w.down(1)
		w.apps[1].SetHook(nil)
		testkit.Must(repair.Reset(w.configs[1].Dir, "snapshots"))
		w.up(1, asBefore)
		time.Sleep(30 * time.Second)
		if w.nodes[1].Ready() == nil && w.apps[1].Restores.Load() == 0 {
			t.Error("the peer is ready with a partial state")
		}
	})
}

func TestLargePruningNewcomerThatCanReadNoSnapshotReplays(t *testing.T) {
	withSnapshots(t, stateOptions{peers: 2, lifetime: 20}, func(t *testing.T, w *stateNetwork) {
		w.grow(150)
		w.certifiedPeriod()
		w.certifiedPeriod()
		n := w.newcomer(func(c *node.Config) { c.App, c.Keep.Blocks = unableToRestore{w.apps[2]}, 1 })
		w.awaitStateOf(n, 0)
	})
}

func TestLargeFailedRestoreDoesNotHideThatAFlagRulesOutOtherSnapshots(t *testing.T) {
	withSnapshots(t, prunedPair, func(_ *testing.T, w *stateNetwork) {
		older, newer := w.prunedPeriods()
		w.reset(1, func(c *node.Config) { c.App, c.AppTrust = failingAt{w.apps[1], older, new(atomic.Int64)}, newer })
		w.awaitProblem(1, time.Minute, "omit the flag")

		w.reconfigure(1, func(c *node.Config) { c.AppTrust = 0 })
		w.awaitEqualStates()
	})
}

// The program cannot read its snapshots, and releases each block. The operator does what the status advises.
func TestLargeAdvisedReplayDeletesNoBlocks(t *testing.T) {
	withSnapshots(t, stateOptions{peers: 2}, func(t *testing.T, w *stateNetwork) {
		w.certifiedPeriod()
		a := w.apps[1]
		w.reset(1, func(c *node.Config) { c.App, c.Keep.Blocks = leavingData{a}, 1 })
		w.awaitProblem(1, time.Minute, "run peer reset snapshots, and start once with --snapshot-interval 0 --keep all")

		w.down(1)
		a.Salt.Store(0)
		a.Volatile = false
		testkit.Must(repair.Reset(w.configs[1].Dir, "snapshots"))
		w.up(1, func(c *node.Config) { c.SnapshotInterval, c.Keep.Blocks = 0, 0 })
		w.awaitEqualStates()

		w.reconfigure(1, func(c *node.Config) { c.SnapshotInterval, c.Keep.Blocks = snapshotPeriod, 1 })
		w.awaitEqualStates()
		w.certifiedPeriod()
		time.Sleep(time.Minute)
		if w.base(1) > 1 {
			t.Fatalf("no restore has ever worked, and the ledger begins at %d", w.base(1))
		}
		w.awaitSnapshotProblem(1, "a restore has failed")
	})
}
