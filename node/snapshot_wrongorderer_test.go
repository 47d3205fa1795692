package node_test

import (
	"bytes"
	"fmt"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"grapevine/internal/admin/repair"
	"grapevine/internal/files/homefile"
	"grapevine/internal/test/testkit"
	"grapevine/ledger"
	"grapevine/node"
)

// certifyWrongState lets the only orderer execute a block wrongly, and certify two later snapshots while the members' applications are
// down. It returns that block's height. The network is open, so no vote stops the orderer.
func (w *stateNetwork) certifyWrongState(meanwhile func(faulty uint64)) uint64 {
	w.certifiedPeriod()
	w.awaitEqualStates()
	members := w.apps[1:]
	for _, a := range members {
		a.Kill()
	}

	faulty := w.nodes[0].Tip().Height + 1
	w.apps[0].Diverge(faulty)
	w.grow(1)
	w.awaitCertified(0, w.nextPeriod())
	w.awaitCertified(0, w.nextPeriod())
	meanwhile(faulty)

	for _, a := range members {
		a.Restart(faulty)
	}
	w.awaitStateOf(1, 1)
	return faulty
}

// The manual's remedy.
func TestLargeOnlyOrdererOfAnOpenNetworkIsRepairedByTrust(t *testing.T) {
	for name, keep := range map[string]uint64{"all blocks": 0, "pruned": 1} {
		t.Run(name, func(t *testing.T) {
			withSnapshots(t, stateOptions{peers: 3, keep: keep}, func(_ *testing.T, w *stateNetwork) {
				faulty := w.certifyWrongState(func(faulty uint64) {
					w.waitFor(time.Minute, "the orderer has pruned the block", func() bool { return keep == 0 || w.base(0) > faulty })
				})

				w.reset(0, func(c *node.Config) { c.AppTrust = faulty })
				if keep > 0 {
					w.awaitProblem(0, time.Minute, "the peer fetches the blocks")
					if problem := fmt.Sprint(w.nodes[0].Ready()); strings.Contains(problem, "omit the flag") {
						w.t.Errorf("the members have an earlier snapshot, and the orderer says: %s", problem)
					}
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
		const misled = 3
		w.certifyWrongState(func(uint64) { w.awaitStateOf(w.newcomer(asBefore), 0) })

		w.down(0)
		testkit.Must(repair.Reset(w.configs[0].Dir, "results"))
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

// The member has no certified snapshot of its own.
func TestLargeWrongSnapshotOfTheOnlyOrdererReplacesNoResults(t *testing.T) {
	withSnapshots(t, stateOptions{peers: 3}, func(_ *testing.T, w *stateNetwork) {
		w.certifyWrongState(func(uint64) {})
		w.awaitStateOf(1, 2)
		w.down(2) // so that only the member's own results contradict the snapshots

		w.down(1)
		testkit.Must(repair.Reset(w.configs[1].Dir, "snapshots"))
		w.apps[1].Restart(0)
		w.up(1, asBefore)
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

// The only orderer executes one block wrongly, and its one member does not. A peer with the right program joins. Nothing is pruned.
func TestLargeNewPeerDoesNotMultiplyTheOnlyOrderersWrongState(t *testing.T) {
	for name, c := range map[string]struct {
		isListed bool
		interval time.Duration // of the new peer
	}{"open": {false, snapshotPeriod}, "listed": {true, snapshotPeriod}, "listed, by replay": {true, 0}} {
		t.Run(name, func(t *testing.T) {
			withSnapshots(t, stateOptions{peers: 2}, func(t *testing.T, w *stateNetwork) {
				const orderer, right = 0, 1
				if c.isListed {
					w.listMembers()
				}
				w.certifiedPeriod()
				w.awaitEqualStates()
				w.apps[orderer].Diverge(w.nodes[orderer].Tip().Height + 1)
				w.nextPeriod()

				late := w.newcomer(func(cfg *node.Config) { cfg.SnapshotInterval = c.interval })
				time.Sleep(20 * time.Second)
				w.grow(2)
				time.Sleep(20 * time.Second)
				if w.nodes[late].Ready() == nil && !bytes.Equal(w.apps[late].State().Hash, w.apps[right].State().Hash) {
					t.Error("the new peer is ready with the wrong state")
				}
				if err := w.nodes[right].Ready(); err != nil {
					t.Errorf("the right replica is told: %v", err)
				}
			})
		})
	}
}

// The same in a pruned network with two right members.
func TestLargeRightStateSurvivesTheOnlyOrderersWrongSnapshots(t *testing.T) {
	withSnapshots(t, oneOfThree, func(t *testing.T, w *stateNetwork) {
		w.prunedPeriods()
		w.awaitEqualStates()
		faulty := w.nodes[0].Tip().Height + 1
		w.apps[0].Diverge(faulty)
		w.nextPeriod()
		w.nextPeriod()
		w.awaitSnapshotProblem(0, "has computed another state than the only orderer")
		w.newcomer(asBefore)
		w.newcomer(asBefore)
		w.nextPeriod()
		time.Sleep(30 * time.Second)

		for i := 1; i < len(w.nodes); i++ {
			w.awaitStateOf(i, 1)
		}
		for i := range w.nodes {
			if base := w.base(i); base > faulty {
				t.Errorf("peer %d has pruned the disputed block %d, and begins at %d", i, faulty, base)
			}
		}

		w.reset(0, func(c *node.Config) { c.AppTrust = faulty })
		w.awaitEqualStates()
		w.prunedPeriods()
	})
}

func TestLargeDisputeOutlastsRestartsAndAnAbsence(t *testing.T) {
	withSnapshots(t, stateOptions{peers: 3, keep: 1, lifetime: 20}, func(t *testing.T, w *stateNetwork) {
		const orderer, right = 0, 1
		w.prunedPeriods()
		w.down(2)
		testkit.Must(repair.Reset(w.configs[2].Dir, "results", "snapshots")) // with these it would keep all blocks
		w.up(2, func(c *node.Config) { c.App = nil })
		faulty := w.spoil(orderer)
		w.awaitObjection(orderer)
		w.awaitObjection(right)
		w.awaitSnapshotProblem(right, "keep all states")

		w.down(right)
		w.reconfigure(orderer, asBefore)
		for range 3 {
			w.nextPeriod()
		}
		if base := w.base(orderer); base > faulty {
			t.Fatalf("the orderer has pruned block %d, and begins at %d", faulty, base)
		}

		// Its operator takes the member for lost.
		w.down(orderer)
		testkit.Must(repair.Reset(w.configs[orderer].Dir, "verdict"))
		w.up(orderer, asBefore)
		w.grow(150)
		time.Sleep(2 * time.Minute)
		older := w.nextPeriod()
		w.nextPeriod()
		w.waitFor(time.Minute, "the orderer prunes", func() bool { return w.base(orderer) == older })

		w.up(right, asBefore)
		w.awaitProblem(right, 2*time.Minute, "the only orderer has computed another state")
		time.Sleep(time.Minute)
		if base, restores := w.base(right), w.apps[right].Restores.Load(); base > faulty || restores > 0 {
			t.Errorf("the member's ledger begins at %d, and it has restored %d snapshots", base, restores)
		}
	})
}

func (w *stateNetwork) awaitObjection(i int) {
	w.t.Helper()
	w.waitFor(time.Minute, "the node has stored an objection", func() bool {
		return homefile.Exists(w.configs[i].Dir, filepath.Join(homefile.Results, homefile.Disputed))
	})
}

func TestLargeOutvotedMemberThatIsStoppedPreventsNoSnapshot(t *testing.T) {
	withSnapshots(t, stateOptions{peers: 4, keep: 1}, func(_ *testing.T, w *stateNetwork) {
		w.spoil(3)
		w.awaitProblem(3, time.Minute, "has diverged")
		time.Sleep(time.Minute) // until its operator acts
		w.down(3)
		w.prunedPeriods()
	})
}

// Nobody has objected when the snapshots were certified, or when the first two newcomers restored them.
func TestLargeCopiesOfAWrongStateDoNotOutvoteTheRightReplica(t *testing.T) {
	withSnapshots(t, stateOptions{peers: 2}, func(t *testing.T, w *stateNetwork) {
		const orderer, right = 0, 1
		faulty := w.certifyWrongState(func(uint64) {
			w.awaitStateOf(w.newcomer(asBefore), orderer)
			w.awaitStateOf(w.newcomer(asBefore), orderer)
		})
		w.grow(2)
		time.Sleep(time.Minute)
		if err := w.nodes[right].Ready(); err != nil {
			t.Fatalf("the right replica is told: %v", err)
		}

		w.awaitStateOf(w.newcomer(asBefore), right)

		for _, wrong := range []int{orderer, 2, 3} {
			w.reset(wrong, func(c *node.Config) { c.AppTrust = faulty })
		}
		w.awaitEqualStates()
		w.certifiedPeriod()
	})
}

// The copy's own results end just before the faulty block.
func TestLargeCopyOfOneBlockIsNoSecondOpinion(t *testing.T) {
	withSnapshots(t, stateOptions{peers: 3}, func(t *testing.T, w *stateNetwork) {
		w.grow(2)
		w.awaitEqualStates()
		w.down(1)
		w.down(2)
		time.Sleep(snapshotPeriod)
		w.awaitCertified(0, w.spoil(0))
		w.apps[2].Restart(0)
		w.up(2, asBefore)
		w.wantRestores(2, 1)

		w.up(1, asBefore)
		w.grow(2)
		time.Sleep(time.Minute)
		if err := w.nodes[1].Ready(); err != nil {
			t.Errorf("the right replica is told: %v", err)
		}
	})
}

func TestLargeNewcomerCopiesNoDisputedStateWhileTheObjectorIsDown(t *testing.T) {
	withSnapshots(t, stateOptions{peers: 2}, func(t *testing.T, w *stateNetwork) {
		w.certifyWrongState(func(uint64) {})
		w.awaitObjection(0)
		w.down(1)
		w.awaitStateOf(w.newcomer(asBefore), 1)
	})
}

func TestLargeObjectionOfAMemberThatHasLeftCanBeDropped(t *testing.T) {
	for _, listed := range []bool{true, false} {
		var tight atomic.Bool
		node.FillSnapshotDisk(t, 100<<20, tight.Load)
		withSnapshots(t, stateOptions{peers: 4, keep: 1}, func(t *testing.T, w *stateNetwork) {
			if listed {
				w.listMembers()
			}
			w.prunedPeriods()
			w.reconfigure(3, func(c *node.Config) { c.App = nil })
			w.spoil(2)
			w.awaitObjection(0)
			w.awaitObjection(1)
			w.down(2)
			time.Sleep(time.Minute)
			w.down(0)
			testkit.Must(repair.Reset(w.configs[0].Dir, "verdict"))
			w.up(0, asBefore)
			w.awaitReadyAt(0)
			tight.Store(true)
			w.awaitOnlySnapshot(1, w.nextPeriod())
		})
	}
}
