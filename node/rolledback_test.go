package node_test

import (
	"testing"
	"testing/synctest"
	"time"

	"grapevine/internal/test/testkit"
)

// The only orderer's machine returns to a snapshot, which nobody marks. Five other peers keep running with the whole
// chain, and can reach the orderer three seconds after its start. Several orderers make no such promise: whether they
// fetch the later blocks before they vote is a race.
func TestLargeRolledBackOrdererAsksTheOtherPeers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newOperated(t, "solo", 6, 1, true)
		defer w.stop()
		w.mustCommit(w.tx("the first"))
		snapshot := w.copyHome(0)
		for range 3 {
			w.mustCommit(w.tx("after the snapshot"))
		}

		w.down(0)
		w.configs[0].Dir = snapshot
		time.Sleep(2 * time.Minute) // virtual
		w.disconnect(w.live()...)
		w.up(0, false)
		w.submit(0, w.tx("after the rollback"))
		time.Sleep(3 * time.Second)
		w.partition.Store(nil)
		w.waitFor(time.Minute, "the orderer has a block 2", func() bool { return w.nodes[0].Tip().Height >= 2 })

		own, err := w.nodes[0].Block(2)
		testkit.NoError(t, err)
		original, err := w.nodes[1].Block(2)
		testkit.NoError(t, err)
		if own.ID() != original.ID() {
			t.Error("two blocks at height 2")
		}
	})
}
