package node_test

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/chain"
	"grapevine/node"
)

// The network was closed without node 3, which still runs. Node 2 returns only after the orderer has disconnected node 3.
func TestLargeRollCallHearsABootstrapPeerThatIsNoMember(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newTestNetwork(t, 4, func(_ int, c *node.Config) { home(t, c) })
		defer w.stop()
		w.commit(2, w.tx("first"), time.Minute)
		r := rules{testNetwork: w, height: 1}
		r.change([]int{0, 1, 2}, chain.Step{Action: chain.SetAdmission, Value: chain.AdmitMembers}, add(1), add(2))
		w.stopNode(0)
		w.stopNode(2)
		markRestored(t, w.configs[0].Dir)
		w.restart(0, func(c *node.Config) { c.Bootstrap = w.allButOrderer(0) })
		time.Sleep(30 * time.Second)
		w.awaitProblem(0, time.Minute, "all peers have to answer")
		w.restart(2, asBefore)
		w.wantNextBlock(1, 0)
	})
}

// The followers of an open network were retired after the backup, so the startup quorum is never reached. The other orderers make a block.
func TestLargeRestoredReplicaRejoinsWithoutRetiredFollowers(t *testing.T) {
	for name, create := range networksOfSeveral {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := create(t, 6, 3)
				defer w.stop()
				w.commit(2, w.tx("first"), time.Minute)
				dir := w.copyHome(0)
				markRestored(t, dir)
				for _, i := range []int{3, 4, 5, 0} {
					w.stopNode(i)
				}
				w.restart(0, func(c *node.Config) { c.Dir, c.Bootstrap = dir, w.nodes[2].Addrs() })
				w.awaitProblem(0, time.Minute, "want the majority")
				time.Sleep(5 * time.Second)
				w.wantNextBlock(2)
				w.awaitReadyAt(0)
			})
		})
	}
}

// An orderer is removed while it waits for a renewal. It follows new blocks, and is appointed beside the only orderer during a restart.
func TestLargeOnceRestoredFollowerBeginsInALaterSet(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newRaftNetwork(t, 3, 3)
		defer w.stop()
		w.commit(2, w.tx("first"), time.Minute)
		w.stopNode(0)
		w.stopNode(1)
		markRestored(t, w.configs[0].Dir)
		time.Sleep(time.Minute)
		w.restart(0, func(c *node.Config) { c.Bootstrap = w.nodes[2].Addrs() })
		time.Sleep(30 * time.Second)
		w.stopNode(0)
		w.stopNode(2) // it forgets the request for a renewal
		w.restart(2, asBefore)
		w.restart(1, asBefore)
		time.Sleep(time.Minute)
		r := rules{testNetwork: w, height: w.nodes[2].Tip().Height}
		r.change([]int{2, 1}, removeOrdererStep(0), removeOrdererStep(1), chain.Step{Action: chain.SetOrdererThreshold, Value: 1})
		w.restart(0, asBefore)
		time.Sleep(30 * time.Second)
		r.commit(w.tx("young"), 2, 0)
		synctest.Wait()
		w.stopNode(0)
		r.change([]int{2, 1}, addOrdererStep(0), chain.Step{Action: chain.SetOrdererThreshold, Value: 2})
		w.restart(0, asBefore)
		w.wantNextBlock(2, 0)
	})
}

// Only node 2 has the last blocks, and only a late one admits it. The restored orderer loses the connection before it has fetched that block.
func TestLargeRollCallWaitsForTheBlocksOfAnUnadmittedPeer(t *testing.T) {
	for name, wasRemoved := range map[string]bool{"newcomer": false, "admitted again": true} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newNodesOnLinks(t, 3, 250_000, func(_ int, c *node.Config) { home(t, c) })
				defer w.stop()
				r := rules{testNetwork: w}
				r.change([]int{0, 1}, chain.Step{Action: chain.SetAdmission, Value: chain.AdmitMembers}, add(1))
				if wasRemoved {
					r.change([]int{0, 1}, add(2))
					r.change([]int{0, 1}, remove(2))
				}
				dir := w.copyHome(0)
				markRestored(t, dir)
				w.stopNode(1)
				w.stopNode(2)
				saved := r.height
				for range 12 {
					r.commit(w.tx(strings.Repeat("x", 30_000)), 0)
				}
				r.change([]int{0}, add(2))
				last := w.nodes[0].Tip()
				w.restart(2, asBefore)
				w.waitFor(2*time.Minute, "node 2 has all blocks", func() bool { return w.nodes[2].Tip() == last })
				w.stopNode(0)

				w.restart(0, func(c *node.Config) { c.Dir, c.ResetLock, c.Bootstrap = dir, true, w.allButOrderer(0) })
				w.waitFor(time.Minute, "the orderer fetches", func() bool { return w.nodes[0].Tip().Height > saved })
				w.stopNode(2)
				w.restart(1, asBefore)
				w.submit(0, w.tx("after the restore"))
				time.Sleep(time.Minute)
				w.awaitProblem(0, time.Second, "catches up first")
				w.restart(2, asBefore)
				w.waitFor(3*time.Minute, "the chain continues", func() bool { return w.nodes[2].Tip().Height > last.Height })
			})
		})
	}
}
