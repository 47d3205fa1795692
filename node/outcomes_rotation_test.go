package node_test

import (
	"testing"

	"grapevine/internal/admin/repair"
	"grapevine/internal/files/homefile"
	"grapevine/internal/test/testkit"
	"grapevine/node"
)

// Two of four orderers are replaced by peers that have started from snapshots. They publish what they lack, for the warning of
// the commands, and its remedy makes an old result provable again.
func TestLargeResultsRemainProvableAfterKeysAreRotated(t *testing.T) {
	withSnapshots(t, bftOfFour, func(t *testing.T, w *stateNetwork) {
		const prover = 3
		historyOf := func(i int) string { return w.nodes[prover].Tags(w.nodes[i].ID())["grapevine.history"] }

		tx := w.include(prover, w.tx("last week"))
		w.wantProof(prover, tx)
		w.certifiedPeriod()

		var successors []int
		for old := range 2 {
			successor := w.newcomer(asBefore)
			successors = append(successors, successor)
			w.awaitEqualStates()
			w.wantRestores(successor, 1)
			testkit.Wait(t, "the successor reports that it lacks results", func() bool {
				first := historyOf(successor)
				return first != "" && first != "1"
			})

			w.commitAt(prover, w.change(uint32(old), addOrdererStep(successor), removeOrdererStep(old)))
			w.certifiedPeriod()
		}
		if _, err := w.proveResult(prover, tx); err == nil {
			t.Fatal("the result is provable, although only two orderers have it")
		}

		for _, i := range successors {
			w.down(i)
			_, err := repair.Reset(w.configs[i].Dir, homefile.Results)
			testkit.NoError(t, err)
			w.apps[i].Restart(0)
			w.up(i, func(c *node.Config) { c.SnapshotInterval = 0 })
			testkit.Wait(t, "the successor reports all results", func() bool { return historyOf(i) == "1" })
			w.awaitEqualStates()
		}
		testkit.WaitNoError(t, "the result is provable", func() error {
			_, err := w.proveResult(prover, tx)
			return err
		})
		w.wantProof(prover, tx)
	})
}
