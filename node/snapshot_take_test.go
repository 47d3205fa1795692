package node_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"grapevine/internal/test/testapp"
	"grapevine/ledger"
	"grapevine/node"
)

func TestSnapshotsLetPeersPruneAndJoin(t *testing.T) {
	byRaft := stateOptions{ordering: "raft", peers: 3, orderers: 3, keep: 1}
	for name, o := range map[string]stateOptions{"bft": fourByBFT, "raft": byRaft, "solo": oneOfThree} {
		t.Run(name, func(t *testing.T) {
			withSnapshots(t, o, func(t *testing.T, w *stateNetwork) {
				w.grow(3)
				time.Sleep(5 * time.Second)
				if w.base(1) != 1 {
					t.Fatalf("without a snapshot, the ledger begins at %d", w.base(1))
				}

				w.certifiedPeriod()
				_, newer := w.prunedPeriods()
				if kept := w.files(1, "*"); len(kept) != 2 {
					t.Errorf("the peer keeps %v, want two snapshots", kept)
				}

				late := w.newcomer(asBefore)
				w.wantRestores(late, 1)
				w.awaitCertified(late, newer)
				w.certifiedPeriod()
			})
		})
	}
}

func TestLargeSnapshotsWithOtherBytesConvictNobody(t *testing.T) {
	withSnapshots(t, fourByBFT, func(t *testing.T, w *stateNetwork) {
		older, _ := w.prunedPeriods()
		w.apps[2].Salt.Store(2)
		w.apps[3].Salt.Store(3)
		w.nextPeriod()
		candidate := w.nextPeriod()
		time.Sleep(10 * time.Second)

		w.awaitEqualStates()
		s := w.snapshots(0)
		if s.CandidateHeight != candidate || s.Uncertified != 2 || len(s.Missing) != 2 || !strings.Contains(s.Missing[0].Reason, "other bytes") {
			t.Errorf("the status is %+v", s)
		}
		if w.base(0) != older || len(w.files(0, "*")) != 3 {
			t.Errorf("the ledger begins at %d, want %d, with three snapshots: %v", w.base(0), older, w.files(0, "*"))
		}

		w.apps[2].Salt.Store(0)
		w.awaitCertified(0, w.nextPeriod())
		if s := w.snapshots(0); s.Uncertified != 0 || len(s.Missing) != 0 {
			t.Errorf("after the correction, the status is %+v", s)
		}
	})
}

func TestLargeSnapshotThatFailsStopsNothingElse(t *testing.T) {
	faults := map[string]func(context.Context) error{
		"fails":  func(context.Context) error { return errors.New("as asked") },
		"panics": func(context.Context) error { panic("as asked") },
	}
	withSnapshots(t, oneOfThree, func(t *testing.T, w *stateNetwork) {
		for _, point := range []string{"Snapshot", "Write"} {
			for name, fault := range faults {
				w.onPoint(0, point, fault)
				w.nextPeriod()
				w.awaitSnapshotProblem(0, "as asked")
				w.wantRestores(0, 0)
				if left := w.files(0, "temporary-*"); len(left) > 0 {
					t.Errorf("%s %s, and leaves %v", point, name, left)
				}

				w.apps[0].SetHook(nil)
				w.certifiedPeriod()
			}
		}
	})
}

func TestLargeSnapshotWhoseWriteHangsKeepsTwoViews(t *testing.T) {
	withSnapshots(t, oneOfThree, func(t *testing.T, w *stateNetwork) {
		hanging, release := context.WithCancel(t.Context())
		defer release()
		w.onPoint(0, "Write", func(context.Context) error {
			<-hanging.Done()
			return nil
		})

		var last uint64
		for range 4 {
			last = w.nextPeriod()
		}
		w.awaitEqualStates()
		w.awaitSnapshotProblem(0, "raise snapshot_interval")
		if views := w.apps[0].Views.Load(); views != 2 || w.base(0) != 1 {
			t.Errorf("%d views are open, and the ledger begins at %d", views, w.base(0))
		}

		release()
		w.awaitCertified(1, last)
	})
}

func TestLargeSnapshotIsTakenAgainOnAnIdleChain(t *testing.T) {
	withSnapshots(t, oneOfThree, func(_ *testing.T, w *stateNetwork) {
		awaitWrite := w.onPoint(0, "Write", untilCancelled)
		time.Sleep(snapshotPeriod)
		height := w.grow(1)
		awaitWrite()

		w.down(0)
		w.apps[0].SetHook(nil)
		w.up(0, asBefore)
		w.awaitCertified(1, height)
	})
}

func TestLargeSnapshotsLeaveRoomForTheLedger(t *testing.T) {
	var isFull atomic.Bool
	node.FillSnapshotDisk(t, 100, isFull.Load)
	withSnapshots(t, oneOfThree, func(t *testing.T, w *stateNetwork) {
		_, newer := w.prunedPeriods()
		isFull.Store(true)
		w.nextPeriod()
		w.awaitSnapshotProblem(0, "the disk is full")
		w.awaitEqualStates()
		w.awaitOnlySnapshot(0, newer)

		late := w.newcomer(asBefore)
		w.awaitProblem(late, 2*time.Minute, "the disk is full")
		isFull.Store(false)
		w.wantRestores(late, 1)
	})
}

func (w *stateNetwork) awaitOnlySnapshot(i int, height uint64) {
	w.t.Helper()
	w.waitFor(time.Minute, "the peer has one snapshot, and the blocks from there on", func() bool {
		return w.base(i) == height && len(w.files(i, "*")) == 1
	})
}

func TestLargeTightDiskKeepsOneSnapshotAndPrunes(t *testing.T) {
	node.FillSnapshotDisk(t, 100<<20, func() bool { return true })
	withSnapshots(t, oneOfThree, func(_ *testing.T, w *stateNetwork) {
		for range 3 {
			w.awaitOnlySnapshot(0, w.certifiedPeriod())
		}
		w.reset(0, asBefore)
		w.wantRestores(0, 1)
	})
}

func TestLargeTightDiskKeepsTheOlderSnapshotIfTheNewerIsDamaged(t *testing.T) {
	var isTight atomic.Bool
	node.FillSnapshotDisk(t, 100<<20, isTight.Load)
	withSnapshots(t, stateOptions{peers: 2, keep: 1}, func(_ *testing.T, w *stateNetwork) {
		_, newer := w.prunedPeriods()
		w.down(1)
		w.damage(0, fmt.Sprint(newer, "-*/*.chunk"))
		isTight.Store(true)
		time.Sleep(time.Minute)

		w.apps[0].Restart(0)
		w.wantRestores(0, 1)
	})
}

// The chain is idle afterwards, and ends with a closing block.
func TestLargeSnapshotOutlivesAllItsOrderers(t *testing.T) {
	withSnapshots(t, oneOfThree, func(_ *testing.T, w *stateNetwork) {
		_, newer := w.prunedPeriods()
		w.commitAt(1, w.change(0, addOrdererStep(1), removeOrdererStep(0)))
		w.awaitEqualStates()
		w.down(0)
		w.awaitCertified(2, newer)
		w.wantRestores(w.newcomer(asBefore), 1)
	})
}

func TestLargeSnapshotOfFormerOrderersNeedsTheOperator(t *testing.T) {
	withSnapshots(t, oneOfThree, func(t *testing.T, w *stateNetwork) {
		w.prunedPeriods()
		withoutApp := w.newcomer(func(c *node.Config) { c.App = nil })
		w.awaitReadyAt(withoutApp)
		w.stopped[withoutApp] = true // it has no state to compare
		w.commitAt(1, w.change(0, addOrdererStep(withoutApp), removeOrdererStep(0)))

		late := w.newcomer(asBefore)
		w.awaitProblem(late, time.Minute, "--app-snapshot")
		w.waitFor(time.Minute, "the status names the new orderer", func() bool {
			missing := w.snapshots(1).Missing
			return len(missing) == 1 && missing[0].Reason == "it runs no application"
		})
		if w.apps[late].State().Height != 0 {
			t.Fatal("the newcomer has a state")
		}

		w.down(late)
		w.up(late, func(c *node.Config) { c.AppSnapshot = w.snapshots(1).Candidate })
		w.wantRestores(late, 1)
	})
}

// The peer's own snapshots are far below its ledger. Their failure must not hide the remedy.
func TestLargeSnapshotsThatAreOutdatedHideNoRemedy(t *testing.T) {
	withSnapshots(t, oneOfThree, func(_ *testing.T, w *stateNetwork) {
		w.prunedPeriods()
		w.down(2)
		w.grow(30)
		w.prunedPeriods()
		w.commitAt(1, w.change(0, addOrdererStep(2), removeOrdererStep(0)))

		w.apps[2].Restart(0)
		w.up(2, func(c *node.Config) { c.Memory = ledger.NewMemory() })
		w.waitFor(2*time.Minute, "the status names the flag", func() bool {
			return strings.Contains(fmt.Sprint(node.AppProblem(w.nodes[2])), "--app-snapshot")
		})
	})
}

func TestLargeSnapshotSettingLeavesOtherApplicationsAlone(t *testing.T) {
	withSnapshots(t, stateOptions{peers: 2}, func(_ *testing.T, w *stateNetwork) {
		w.certifiedPeriod()
		late := w.newcomer(func(c *node.Config) {
			w.apps[2].App = new(testapp.App)
			c.App, c.Keep.Blocks = w.apps[2].App, 1
		})
		w.wantRestores(late, 0)

		tip := w.grow(2)
		w.waitFor(time.Minute, "it prunes by its durable height", func() bool { return w.base(late) == tip })
		w.awaitSnapshotProblem(late, "provides no snapshots")
	})
}
