package node_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"testing"
	"time"

	"grapevine/chain"
	"grapevine/internal/app/transfer"
	"grapevine/internal/test/testkit"
	"grapevine/ledger"
	"grapevine/node"
)

func TestSnapshotsSurviveTheLossOfEveryApplication(t *testing.T) {
	withSnapshots(t, fourByBFT, func(t *testing.T, w *stateNetwork) {
		w.certifiedPeriod()
		tx := w.tx("below the newer snapshot")
		w.commitAt(0, tx)
		w.certifiedPeriod()

		for _, a := range w.apps {
			a.Restart(0)
		}
		for i := range w.apps {
			w.wantRestores(i, 1)
		}
		if result, _, err := w.nodes[0].Result(t.Context(), tx); err != nil || string(result.Data) != string(tx.Payload) {
			t.Errorf("an earlier result is %+v: %v", result, err)
		}
	})
}

func TestLargeSnapshotThatIsDamagedIsNeverRestored(t *testing.T) {
	for _, pattern := range []string{"*/*.chunk", "*/manifest", "*/signatures"} {
		t.Run(pattern, func(t *testing.T) {
			withSnapshots(t, oneOfThree, func(_ *testing.T, w *stateNetwork) {
				w.prunedPeriods()
				w.down(1)
				w.damage(1, pattern)
				w.damage(2, "*/*.chunk")
				w.apps[1].Restart(0)
				w.up(1, asBefore)
				w.wantRestores(1, 1)
				w.certifiedPeriod()
			})
		})
	}
}

// At the point Restoring, the application reports the snapshot's state before it has all of it.
func TestLargeSnapshotRestoreIsRepeatedAfterACrash(t *testing.T) {
	withSnapshots(t, oneOfThree, func(_ *testing.T, w *stateNetwork) {
		w.prunedPeriods()
		restores := int64(0)
		wantRepeated := func(point string) {
			if point == "Restoring" {
				w.awaitProblem(1, time.Minute, asksWhoseStateItIs)
				w.apps[1].Restart(0)
			}
			restores++
			w.wantRestores(1, restores)
		}

		for _, point := range []string{"Restore", "Restoring"} {
			await := w.onPoint(1, point, untilCancelled)
			w.apps[1].Restart(0)
			await()
			time.Sleep(2 * time.Minute) // a restore has no time limit
			w.awaitProblem(1, 0, "it restores the snapshot at height")

			w.down(1)
			w.apps[1].SetHook(nil)
			w.up(1, asBefore)
			wantRepeated(point)

			w.onPoint(1, point, func(context.Context) error { return errors.New("as asked") })
			w.apps[1].Restart(0)
			w.awaitProblem(1, time.Minute, "as asked")
			w.apps[1].SetHook(nil)
			wantRepeated(point)
		}
	})
}

// loseHome restarts a stopped node with nothing but its key and its application, which names its block from now on.
func (w *stateNetwork) loseHome(i int) {
	w.apps[i].Anonymous = false
	w.up(i, func(c *node.Config) { c.Dir, c.Memory = w.t.TempDir(), ledger.NewMemory() })
}

func TestLargeSnapshotThatIsHalfRestoredIsNotAdoptedByANewHome(t *testing.T) {
	withSnapshots(t, oneOfThree, func(_ *testing.T, w *stateNetwork) {
		w.prunedPeriods()
		await := w.onPoint(1, "Restoring", untilCancelled)
		w.apps[1].Restart(0)
		await()
		w.down(1)
		w.apps[1].SetHook(nil)

		w.loseHome(1)
		w.awaitProblem(1, time.Minute, "its state may be partly restored")
		w.apps[1].Restart(0)
		w.wantRestores(1, 1)
	})
}

func TestLargeSnapshotsLetANewHomeKeepAWholeState(t *testing.T) {
	withSnapshots(t, oneOfThree, func(_ *testing.T, w *stateNetwork) {
		w.prunedPeriods()
		w.down(1)
		w.loseHome(1)
		w.wantRestores(1, 0)

		// At the height of a snapshot, only the operator knows that it is whole.
		time.Sleep(snapshotPeriod)
		height := w.grow(1)
		w.awaitEqualStates()
		w.down(1)
		w.loseHome(1)
		w.awaitProblem(1, time.Minute, fmt.Sprintf("if no restore was interrupted, start once with --app-trust %d", height))
		w.down(1)
		w.up(1, func(c *node.Config) { c.AppTrust = height })
		w.wantRestores(1, 0)

		w.down(1)
		w.up(1, func(c *node.Config) { c.AppTrust = 0 })
		w.wantRestores(1, 0)
	})
}

func TestLargeSnapshotDownloadResumes(t *testing.T) {
	withSnapshots(t, stateOptions{peers: 2, keep: 1, padding: 5 * transfer.ChunkSize}, func(t *testing.T, w *stateNetwork) {
		_, newer := w.prunedPeriods()
		late := w.newcomer(asBefore)
		w.awaitProblem(late, time.Minute, fmt.Sprintf("downloads the snapshot at height %d (20.0 MiB)", newer))
		w.waitFor(time.Minute, "it has a chunk", func() bool { return len(w.files(late, "*/*.chunk")) > 0 })
		w.down(late)

		path := w.files(late, "*/*.chunk")[0]
		before := testkit.Must(os.Stat(path))
		w.up(late, asBefore)
		w.wantRestores(late, 1)
		if after, err := os.Stat(path); err != nil || !os.SameFile(before, after) {
			t.Errorf("the chunk was fetched again: %v", err)
		}
	})
}

func TestLargeSnapshotHelpsAPeerThatWasAwayTooLong(t *testing.T) {
	for name, meanwhile := range map[string]func(*stateNetwork){
		"with its state":     func(*stateNetwork) {},
		"without its state":  func(w *stateNetwork) { w.apps[2].Restart(0) },
		"without its ledger": func(w *stateNetwork) { w.configs[2].Memory = ledger.NewMemory() },
	} {
		t.Run(name, func(t *testing.T) {
			withSnapshots(t, oneOfThree, func(_ *testing.T, w *stateNetwork) {
				w.prunedPeriods()
				w.down(2)
				w.grow(30)
				w.prunedPeriods()

				meanwhile(w)
				w.up(2, asBefore)
				w.awaitEqualStates()
				w.prunedPeriods()
			})
		})
	}
}

func TestLargeSnapshotReplacesNoUnknownState(t *testing.T) {
	withSnapshots(t, oneOfThree, func(t *testing.T, w *stateNetwork) {
		w.awaitEqualStates()
		unknown := w.apps[0].Copy()
		w.grow(3)
		w.prunedPeriods()

		late := w.newcomer(func(*node.Config) { w.apps[3].App = unknown })
		w.awaitProblem(late, time.Minute, "reset the application by moving its state aside, and the peer restores it")
		time.Sleep(time.Minute)
		if height := unknown.State().Height; height != 1 {
			t.Fatalf("the state was replaced by one at height %d", height)
		}

		unknown.Restart(0)
		w.wantRestores(late, 1)
	})
}

func TestLargeSnapshotsTurnedOffRemainRestorable(t *testing.T) {
	off := func(c *node.Config) { c.SnapshotInterval = 0 }
	for keep, restores := range map[uint64]int64{0: 0, 1: 1} {
		withSnapshots(t, stateOptions{peers: 2, keep: keep}, func(_ *testing.T, w *stateNetwork) {
			w.certifiedPeriod()
			w.certifiedPeriod()
			w.down(1)
			w.apps[1].Restart(0)
			w.up(1, off)
			w.wantRestores(1, restores)
		})
	}
}

func TestLargeSnapshotNeedsTheBlocksAboveIt(t *testing.T) {
	withSnapshots(t, stateOptions{peers: 2, lifetime: 20}, func(t *testing.T, w *stateNetwork) {
		w.wantRestores(w.newcomer(asBefore), 0) // there is none yet
		w.grow(10)
		height := w.certifiedPeriod()
		w.grow(50) // within the period

		late := w.newcomer(func(c *node.Config) { c.Keep.Blocks = 1 })
		w.wantRestores(late, 1)
		if base := w.base(late); base > height {
			t.Errorf("the ledger begins at %d, and a backup or another newcomer needs block %d", base, height)
		}
	})
}

// The orderer takes a snapshot of its wrong state before it learns that it has diverged.
func TestLargeSnapshotRepairsADivergedReplica(t *testing.T) {
	for name, o := range map[string]stateOptions{"bft": fourByBFT, "solo": {peers: 4, keep: 1}} {
		t.Run(name, func(t *testing.T) {
			withSnapshots(t, o, func(_ *testing.T, w *stateNetwork) {
				w.listMembers()
				w.prunedPeriods()
				w.apps[0].Diverge(w.nodes[0].Tip().Height + 1)
				w.nextPeriod()
				w.awaitProblem(0, time.Minute, "has diverged")

				w.apps[0].Diverge(0)
				w.apps[0].Restart(0)
				w.wantRestores(0, 1)
				w.wantRestores(w.newcomer(asBefore), 1)
				w.prunedPeriods()
			})
		})
	}
}

// listMembers restricts the network to its nodes and one newcomer, so that they can outvote the only orderer.
func (w *stateNetwork) listMembers() {
	steps := []chain.Step{{Action: chain.SetAdmission, Value: chain.AdmitMembers}}
	for i := max(w.orderers, 1); i <= len(w.nodes); i++ {
		steps = append(steps, chain.Step{Action: chain.AddMember, Key: nodeKey(i).Public()})
	}
	w.commitAt(0, w.change(0, steps...))
}

// The orderer and one member have a snapshot of a block that the recovery discards.
func TestLargeSnapshotOfAnAbandonedBranchIsDropped(t *testing.T) {
	withSnapshots(t, stateOptions{peers: 3}, func(t *testing.T, w *stateNetwork) {
		w.certifiedPeriod()
		w.awaitEqualStates()
		w.down(2)
		abandoned := w.certifiedPeriod()
		manifest := w.snapshots(1).Manifest
		w.down(0)
		w.down(1)

		w.up(2, asBefore)
		time.Sleep(5 * time.Second)
		w.replaceLost(2, nil, addOrdererStep(2), removeOrdererStep(0))
		w.waitFor(time.Minute, "the recovery is committed", func() bool { return w.nodes[2].Tip().Height == abandoned })

		w.apps[1].Restart(0)
		w.up(1, func(c *node.Config) { c.Memory, c.Bootstrap = ledger.NewMemory(), w.nodes[2].Addrs() })
		w.wantRestores(1, 1)
		w.certifiedPeriod()
		if left := w.files(1, "*-"+manifest.String()); len(left) > 0 {
			t.Errorf("the peer keeps %v", left)
		}
	})
}
