package node_test

import (
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/chain"
	"grapevine/internal/files/homefile"
	"grapevine/internal/test/testkit"
	"grapevine/node"
)

// The orderer hands over after its backup, is restored, and sees a new block. Later its ledger is damaged, and moved away.
func TestLargeMarkReturnsWithAnOldLock(t *testing.T) {
	for _, way := range []string{"restored", "restored with reset", "control never restored"} {
		t.Run(way, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newSoloNetwork(t, false)
				defer w.stop()
				w.commit(2, w.change(0, chain.Step{Action: chain.SetAdmission, Value: chain.AdmitMembers}, add(0), add(1), add(2)), time.Minute)
				dir := w.copyHome(0)
				markRestored(t, dir)
				w.stopNode(1)
				r := rules{testNetwork: w, height: 1, number: 1}
				r.change([]int{0, 2}, addOrdererStep(2), removeOrdererStep(0))
				last := w.nodes[2].Tip()
				w.stopNode(0)
				time.Sleep(time.Minute)
				w.restart(0, func(c *node.Config) {
					if c.Bootstrap = w.allButOrderer(0); way != "control never restored" {
						c.Dir, c.ResetLock = dir, way == "restored with reset"
					}
				})
				time.Sleep(30 * time.Second)
				r.commit(w.tx("young"), 0, 2)
				time.Sleep(30 * time.Second)
				w.stopNode(0)
				w.stopNode(2)
				testkit.NoError(t, os.RemoveAll(filepath.Join(w.configs[0].Dir, homefile.Ledger)))
				w.restart(1, asBefore)
				w.restart(0, func(c *node.Config) { c.ResetLock = false })
				w.wantNoOtherBlock(0, last)
			})
		})
	}
}

// The lock of a minimal backup has the block that admits node 2, which is a stored neighbour, and has the next block.
func TestLargeRollCallFollowsTheLockedBlock(t *testing.T) {
	for _, way := range []string{"minimal", "control with ledger"} {
		t.Run(way, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newTestNetwork(t, 2, func(_ int, c *node.Config) { home(t, c) })
				defer w.stop()
				r := rules{testNetwork: w}
				r.change([]int{0, 1}, chain.Step{Action: chain.SetAdmission, Value: chain.AdmitMembers}, add(1))
				w.stopNode(1)
				r.change([]int{0}, add(2))
				w.join(0)
				time.Sleep(90 * time.Second)
				dir := w.copyHome(0)
				if way == "minimal" {
					dir = onlyFiles(t, dir, homefile.Lock, homefile.Neighbours)
				}
				markRestored(t, dir)
				last := w.lastBlockAtTwo(0)
				time.Sleep(time.Minute)
				w.restart(1, asBefore)
				w.restart(0, func(c *node.Config) { c.Dir, c.Bootstrap = dir, w.nodes[1].Addrs() })
				w.wantNoOtherBlock(0, last)
			})
		})
	}
}

// The backup is older than the switch to BFT, and outdated followers answer first.
func TestSoakRestoreAcrossTheSwitchToBFTForksNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newRaftNetwork(t, 5, 3)
		defer w.stop()
		w.commit(2, w.tx("first"), time.Minute)
		dir := w.copyHome(0)
		markRestored(t, dir)
		w.stopNode(3)
		w.stopNode(4)
		r := rules{testNetwork: w, height: w.nodes[0].Tip().Height}
		r.change([]int{0, 1, 2}, chain.Step{Action: chain.SetOrdering, Value: chain.OrderByBFT})
		time.Sleep(10 * time.Second)
		w.stopNode(1)
		time.Sleep(10 * time.Second)
		last := w.lastBlockAtTwo(0)
		w.restart(3, asBefore)
		w.restart(4, asBefore)
		w.restart(0, func(c *node.Config) { c.Dir, c.Bootstrap = dir, w.allButOrderer(0) })
		time.Sleep(30 * time.Second)
		w.restart(1, asBefore)
		w.wantNoOtherBlock(0, last)
	})
}
