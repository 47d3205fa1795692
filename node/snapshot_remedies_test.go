package node_test

import (
	"bytes"
	"context"
	"errors"
	"io"
	"testing"
	"time"

	"grapevine/internal/test/testapp"
	"grapevine/ledger"
	"grapevine/node"
)

// reset restarts a peer with an empty application that has no fault.
func (w *stateNetwork) reset(i int, change func(*node.Config)) {
	w.down(i)
	w.apps[i].Diverge(0)
	w.apps[i].Restart(0)
	w.up(i, change)
}

// refetchLedgerAsAdvised follows the advice for a peer that has pruned blocks which it needs.
func (w *stateNetwork) refetchLedgerAsAdvised(i int) {
	w.t.Helper()
	w.awaitProblem(i, 2*time.Minute, "move its ledger away")
	w.down(i)
	w.up(i, func(c *node.Config) { c.Memory = ledger.NewMemory() })
}

// upgraded is a version of the application that treats the snapshots of its predecessor differently.
type upgraded struct {
	*testapp.Snapshotting
	lastOld  uint64 // the height of the predecessor's last snapshot
	afterOld func() error
}

func (u upgraded) Restore(ctx context.Context, r io.Reader) error {
	if err := u.Snapshotting.Restore(ctx, r); err != nil || u.State().Height > u.lastOld {
		return err
	}
	return u.afterOld()
}

// The others have certified snapshots in the new format, and all blocks exist.
func TestLargeSnapshotInAnOldFormatGivesWayToANewerOne(t *testing.T) {
	withSnapshots(t, stateOptions{peers: 3}, func(_ *testing.T, w *stateNetwork) {
		a := w.apps[2]
		program := upgraded{a, w.certifiedPeriod(), func() error {
			a.Restart(0)
			return errors.New("unknown format")
		}}
		w.reset(2, func(c *node.Config) { c.App = program })

		w.awaitCertified(1, w.nextPeriod())
		w.awaitEqualStates()
	})
}

// The rehearsal of a restore shows that the snapshots omit data. The operators correct the program, and reset that replica again.
func TestLargeSnapshotThatOmitsDataGivesWayToANewerOne(t *testing.T) {
	withSnapshots(t, stateOptions{ordering: "bft", peers: 4, orderers: 4}, func(_ *testing.T, w *stateNetwork) {
		a, incomplete := w.apps[3], w.certifiedPeriod()
		w.awaitEqualStates()
		readsOmittedData := w.nodes[0].Tip().Height + 1
		program := upgraded{a, incomplete, func() error {
			a.Diverge(readsOmittedData)
			return nil
		}}
		w.reset(3, func(c *node.Config) { c.App = program })
		w.wantRestores(3, 1)
		w.grow(1)
		w.awaitProblem(3, time.Minute, "has diverged")

		w.awaitCertified(0, w.nextPeriod())
		w.reset(3, asBefore)
		w.awaitEqualStates()
	})
}

// shareFault lets all replicas execute the next block wrongly, and certify a later snapshot. It returns that block's height.
func (w *stateNetwork) shareFault() uint64 {
	w.certifiedPeriod()
	w.awaitEqualStates()
	height := w.nodes[0].Tip().Height + 1
	for _, a := range w.apps {
		a.Diverge(height)
	}
	w.grow(1)
	w.certifiedPeriod()
	w.awaitEqualStates()
	return height
}

func TestLargeSnapshotDoesNotUndoATrustedCorrection(t *testing.T) {
	withSnapshots(t, stateOptions{peers: 2}, func(t *testing.T, w *stateNetwork) {
		faulty := w.shareFault()
		wrong := w.apps[0].State()

		for i := range w.apps {
			w.reset(i, func(c *node.Config) { c.AppTrust = faulty })
		}
		w.awaitEqualStates()
		if bytes.Equal(w.apps[0].State().Hash, wrong.Hash) {
			t.Errorf("all peers are ready with the faulty program's state: block %d was not executed again", faulty)
		}
	})
}

func TestLargeSnapshotThatTheOrderersHaveWithdrawnIsNotRestoredAgain(t *testing.T) {
	withSnapshots(t, stateOptions{ordering: "bft", peers: 5, orderers: 4}, func(_ *testing.T, w *stateNetwork) {
		faulty := w.shareFault()
		w.down(4)
		for i := range w.orderers {
			w.reset(i, func(c *node.Config) { c.AppTrust, c.SnapshotInterval = faulty, 0 })
		}
		w.awaitEqualStates()
		for i := range w.orderers {
			w.down(i)
			w.up(i, func(c *node.Config) { c.AppTrust, c.SnapshotInterval = 0, snapshotPeriod })
		}
		w.awaitEqualStates()
		w.certifiedPeriod()

		w.up(4, asBefore)
		w.awaitProblem(4, time.Minute, "has diverged")
		w.reset(4, asBefore)
		w.awaitEqualStates()
	})
}

// The manual permits a reset if the status shows a certified snapshot.
func TestLargeSnapshotInTheStatusIsRestorable(t *testing.T) {
	withSnapshots(t, stateOptions{peers: 2, keep: 1}, func(_ *testing.T, w *stateNetwork) {
		w.prunedPeriods()
		for i, a := range w.apps {
			w.down(i)
			a.Volatile = false
			w.up(i, func(c *node.Config) { c.SnapshotInterval = 0 })
		}
		w.grow(5)
		time.Sleep(10 * time.Second)

		if w.snapshots(1).Height > 0 {
			w.reset(1, asBefore)
		}
		w.awaitEqualStates()
	})
}

func TestLargeSnapshotAlertSurvivesARestart(t *testing.T) {
	withSnapshots(t, stateOptions{peers: 2, keep: 1}, func(_ *testing.T, w *stateNetwork) {
		w.certifiedPeriod()
		w.apps[1].Salt.Store(1)
		for range 3 {
			w.nextPeriod()
		}
		alerts := func() bool { return w.snapshots(1).Uncertified >= 2 }
		w.waitFor(time.Minute, "the alert fires", alerts)

		w.down(1)
		w.up(1, asBefore)
		w.waitFor(time.Minute, "the alert fires after the restart", alerts)
	})
}

// The only orderer takes a snapshot of its own wrong state. The members have all blocks.
func TestLargeSnapshotOfAWrongStateLeavesTheOnlyOrdererRepairable(t *testing.T) {
	withSnapshots(t, stateOptions{peers: 4, keep: 1}, func(t *testing.T, w *stateNetwork) {
		w.listMembers()
		w.awaitEqualStates()
		w.down(3) // delays the verdict
		w.apps[0].Diverge(w.nodes[0].Tip().Height + 1)
		w.nextPeriod()
		time.Sleep(10 * time.Second)
		w.up(3, asBefore)
		w.awaitProblem(0, time.Minute, "has diverged")

		w.reset(0, asBefore)
		w.awaitEqualStates()
	})
}

// Without an application, the peer has pruned blocks above the newest snapshot. Its neighbours have them, and the chain is idle.
func TestLargeSnapshotReachesAPrunedPeerThatGetsItsFirstApplication(t *testing.T) {
	withSnapshots(t, stateOptions{peers: 2, keep: 1}, func(_ *testing.T, w *stateNetwork) {
		w.prunedPeriods()
		late := w.newcomer(func(c *node.Config) { c.App = nil })
		w.awaitReadyAt(late)
		tip := w.grow(3)
		w.waitFor(time.Minute, "it has pruned", func() bool { return w.base(late) == tip })

		w.down(late)
		w.up(late, func(c *node.Config) { c.App = w.apps[late] })
		w.refetchLedgerAsAdvised(late)
		w.wantRestores(late, 1)
	})
}
