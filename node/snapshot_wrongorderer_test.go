package node_test

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"
	"time"

	"grapevine/internal/files/homefile"
	"grapevine/internal/test/testkit"
	"grapevine/ledger"
	"grapevine/node"
)

// certifyWrongState lets the only orderer execute a block wrongly, and certify two later snapshots. It returns that block's height.
// The network is open, so no vote stops the orderer.
func (w *stateNetwork) certifyWrongState() uint64 {
	w.certifiedPeriod()
	w.awaitEqualStates()
	faulty := w.spoil(0)
	w.awaitCertified(0, w.nextPeriod())
	w.awaitCertified(0, w.nextPeriod())
	return faulty
}

// The manual's remedy.
func TestLargeOnlyOrdererOfAnOpenNetworkIsRepairedByTrust(t *testing.T) {
	for name, keep := range map[string]uint64{"all blocks": 0, "pruned": 1} {
		t.Run(name, func(t *testing.T) {
			withSnapshots(t, stateOptions{peers: 3, keep: keep}, func(_ *testing.T, w *stateNetwork) {
				faulty := w.certifyWrongState()
				if keep > 0 {
					w.waitFor(time.Minute, "the orderer has pruned the block", func() bool { return w.base(0) > faulty })
				}

				w.reset(0, func(c *node.Config) { c.AppTrust = faulty })
				if keep > 0 {
					w.refetchLedgerAsAdvised(0)
				}
				w.awaitEqualStates()

				w.reset(0, func(c *node.Config) { c.AppTrust = 0 })
				w.awaitEqualStates()
				w.certifiedPeriod()
			})
		})
	}
}

// The wrong snapshots are still on the orderer's disk, and a newcomer offers one.
func TestLargeSnapshotDoesNotUndoRebuiltResults(t *testing.T) {
	withSnapshots(t, stateOptions{peers: 3}, func(t *testing.T, w *stateNetwork) {
		w.certifyWrongState()
		misled := w.newcomer(asBefore)
		w.awaitReadyAt(misled)

		w.down(0)
		testkit.NoError(t, os.RemoveAll(filepath.Join(w.configs[0].Dir, homefile.Results)))
		w.correct(0)
		w.up(0, func(c *node.Config) { c.SnapshotInterval = 0 })
		w.awaitStateOf(0, 1)

		w.reset(0, func(c *node.Config) { c.SnapshotInterval = snapshotPeriod })
		w.awaitStateOf(0, 1)

		w.awaitProblem(misled, time.Minute, "has diverged")
		w.reset(misled, asBefore)
		w.awaitEqualStates()
	})
}

// The member has no certified snapshot, since its own ones have other bytes than the orderer's.
func TestLargeWrongSnapshotOfTheOnlyOrdererReplacesNoResults(t *testing.T) {
	withSnapshots(t, stateOptions{peers: 3}, func(_ *testing.T, w *stateNetwork) {
		w.spoil(0)
		w.awaitCertified(0, w.nextPeriod())
		w.awaitStateOf(1, 2)

		w.reset(1, asBefore)
		w.awaitStateOf(1, 2)
	})
}

// An empty ledger has the rules of the genesis, by which this network is open, and no vote stops its orderer.
func TestLargeVerdictSurvivesALedgerReset(t *testing.T) {
	withSnapshots(t, aloneOfFour, func(_ *testing.T, w *stateNetwork) {
		w.closeNetwork(0)
		w.spoil(0)
		w.awaitProblem(0, time.Minute, "has diverged")
		for i := range w.nodes {
			w.down(i)
		}

		w.correct(0)
		w.up(0, func(c *node.Config) { c.Memory = ledger.NewMemory() })
		time.Sleep(10 * time.Second)
		w.wantDiverged(0)

		for i := 1; i < len(w.nodes); i++ {
			w.up(i, asBefore)
		}
		w.awaitEqualStates()
	})
}

// awaitStateOf waits until a node is ready, and its application has the state of another node's at the tip.
func (w *stateNetwork) awaitStateOf(i, other int) {
	w.t.Helper()
	w.waitFor(3*time.Minute, "the node is ready with the other's state", func() bool {
		got, want := w.apps[i].State(), w.apps[other].State()
		return w.nodes[i].Ready() == nil && got.Height == w.nodes[other].Tip().Height && bytes.Equal(got.Hash, want.Hash)
	})
}
