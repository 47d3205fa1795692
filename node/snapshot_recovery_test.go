package node_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"grapevine/block"
	"grapevine/chain"
	"grapevine/node"
)

// withLostQuorum runs a story in pruned networks with one plain member, after the orderers 0 and 1 are lost. The story gets the last
// transaction.
func withLostQuorum(t *testing.T, story func(*testing.T, *stateNetwork, *block.Tx)) {
	for _, o := range []stateOptions{bftOfFive, raftOfFour} {
		o.keep = 1
		t.Run(o.ordering, func(t *testing.T) {
			withSnapshots(t, o, func(t *testing.T, w *stateNetwork) {
				w.prunedPeriods()
				last := w.include(2, w.tx("before the loss"))
				w.awaitEqualStates()
				w.down(0)
				w.down(1)
				time.Sleep(5 * time.Second)
				story(t, w, last)
			})
		})
	}
}

// recoverWith replaces the orderers 0 and 1.
func (w *stateNetwork) recoverWith(first, second int) {
	steps := []chain.Step{removeOrdererStep(0), addOrdererStep(first), removeOrdererStep(1), addOrdererStep(second)}
	survivors := w.running()[:w.orderers-2]
	height := w.nodes[2].Tip().Height
	w.replaceLost(2, survivors, steps...)
	for _, i := range w.running() {
		w.waitFor(time.Minute, "the recovery is committed", func() bool { return w.nodes[i].Tip().Height > height })
	}
}

func TestLargeSnapshotsAndProofsOutliveARecovery(t *testing.T) {
	withLostQuorum(t, func(_ *testing.T, w *stateNetwork, last *block.Tx) {
		first, second := w.newcomer(asBefore), w.newcomer(asBefore)
		w.waitFor(3*time.Minute, "the successors have a state while the chain stands still", func() bool {
			return w.apps[first].Restores.Load() == 1 && w.apps[second].Restores.Load() == 1
		})
		w.recoverWith(first, second)
		w.awaitEqualStates()

		w.wantProof(first, last)
		w.wantRestores(w.newcomer(asBefore), 1)
		w.prunedPeriods()

		w.up(0, asBefore)
		w.wantRestores(0, 1)
	})
}

// recoverWithoutStates appoints two new peers, whose empty applications start only after the recovery.
func (w *stateNetwork) recoverWithoutStates() (successors []int) {
	for range 2 {
		i := w.newcomer(func(*node.Config) { w.apps[len(w.apps)-1].Kill() })
		w.waitFor(3*time.Minute, "the successor has the chain", func() bool { return w.nodes[i].Tip() == w.nodes[2].Tip() })
		successors = append(successors, i)
	}
	time.Sleep(20 * time.Second)
	w.recoverWith(successors[0], successors[1])
	for _, i := range successors {
		w.apps[i].Restart(0)
	}
	return successors
}

// Without a state, the successors take no snapshot. So they must get one, or at least not advise waiting for the next.
func TestLargeOrderersWithoutAStateDoNotWaitForThemselves(t *testing.T) {
	withLostQuorum(t, func(t *testing.T, w *stateNetwork, _ *block.Tx) {
		successors := w.recoverWithoutStates()
		for range 3 {
			w.nextPeriod()
		}
		w.waitFor(time.Minute, "the successor does not search", func() bool {
			status := fmt.Sprint(w.nodes[successors[0]].Ready())
			if strings.Contains(status, "wait for the next") {
				t.Fatalf("three periods later: %s", status)
			}
			return !strings.Contains(status, "needs a state")
		})
	})
}

func TestLargeVouchedSnapshotStartsTheOrderersOfARecovery(t *testing.T) {
	withLostQuorum(t, func(_ *testing.T, w *stateNetwork, _ *block.Tx) {
		successors := w.recoverWithoutStates()
		w.nextPeriod()
		for _, i := range successors {
			w.reconfigure(i, func(c *node.Config) { c.AppSnapshot = w.snapshots(2).Manifest })
		}
		w.awaitEqualStates()
		w.wantRestores(w.newcomer(asBefore), 1)
		w.prunedPeriods()
	})
}
