package node_test

import (
	"testing"
	"testing/synctest"
	"time"

	"grapevine/chain"
	"grapevine/internal/admin/newhome"
	"grapevine/internal/test/testkit"
	"grapevine/node"
)

type networkMaker func(t *testing.T, nodes, orderers int) *testNetwork

var networksOfSeveral = map[string]networkMaker{"raft": whenReady(newRaftNetwork), "bft": whenReady(newBFTNetwork)}

// whenReady waits for all nodes. An orderer that is not ready before the first block would first need a marker or a renewal.
func whenReady(create networkMaker) networkMaker {
	return func(t *testing.T, nodes, orderers int) *testNetwork {
		w := create(t, nodes, orderers)
		w.awaitReady()
		return w
	}
}

func removeOrdererStep(i int) chain.Step {
	return chain.Step{Action: chain.RemoveOrderer, Key: nodeKey(i).Public()}
}

func (w *testNetwork) wantNextBlock(at int, others ...int) {
	w.t.Helper()
	height := w.nodes[at].Tip().Height
	w.submit(at, w.tx("next"))
	for range 150 {
		if time.Sleep(time.Second); w.nodes[at].Tip().Height > height {
			return
		}
	}
	for _, i := range append(others, at) {
		w.t.Errorf("no block: node %d at height %d: %v", i, w.nodes[i].Tip().Height, w.nodes[i].Ready())
	}
}

// The only orderer's backup is from a time with three orderers. Its lock is outdated, so the manual asks for --reset-lock.
func TestLargeRestoredSingleOrdererDoesNotVoteInAFormerSet(t *testing.T) {
	for name, create := range networksOfSeveral {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := create(t, 3, 3)
				defer w.stop()
				w.commit(2, w.tx("first"), time.Minute)
				dir := w.copyHome(0)
				markRestored(t, dir)
				w.stopNode(1)
				time.Sleep(10 * time.Second)
				r := rules{testNetwork: w, height: w.nodes[0].Tip().Height}
				steps := []chain.Step{removeOrdererStep(1), removeOrdererStep(2)}
				if name == "raft" {
					steps = append(steps, chain.Step{Action: chain.SetOrdererThreshold, Value: 1})
				}
				r.change([]int{0, 2}, steps...)
				closing := w.nodes[2].Tip()
				w.lastBlockAtTwo(0)
				w.restart(1, asBefore)
				w.restart(0, func(c *node.Config) {
					c.Dir, c.Bootstrap, c.NewChain, c.ResetLock = dir, w.allButOrderer(0), false, true
					testkit.NoError(t, newhome.CheckResetLock(*c))
				})
				w.awaitProblem(0, time.Minute, "all peers have to answer")
				w.wantNoOtherBlock(0, closing)
				w.restart(2, asBefore)
				w.waitFor(2*time.Minute, "it continues alone", func() bool { return w.nodes[2].Tip().Height > closing.Height+1 })
			})
		})
	}
}

// After the backup the network was closed, without node 3. All peers run.
func TestLargeRollCallSkipsANeighbourThatIsNoMember(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newTestNetwork(t, 4, func(_ int, c *node.Config) { home(t, c) })
		defer w.stop()
		w.commit(2, w.tx("first"), time.Minute)
		dir := w.copyHome(0)
		markRestored(t, dir)
		r := rules{testNetwork: w, height: 1}
		r.change([]int{0, 1, 2}, chain.Step{Action: chain.SetAdmission, Value: chain.AdmitMembers}, add(1), add(2))
		time.Sleep(time.Minute)
		w.stopNode(0)
		w.restart(0, func(c *node.Config) { c.Dir, c.Bootstrap = dir, w.nodes[1].Addrs() })
		w.waitFor(time.Minute, "it catches up", func() bool { return w.nodes[0].Tip().Height == 2 })
		w.stopNode(0)
		w.restart(0, func(c *node.Config) { c.ResetLock = true })
		w.wantNextBlock(2, 0)
	})
}

// One of three orderers is lost for good, and one is restored. A recovery names the two that run.
func TestLargeRestoredReplicaBeginsInARecoveredSet(t *testing.T) {
	for name, create := range networksOfSeveral {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := create(t, 3, 3)
				defer w.stop()
				w.commit(2, w.tx("first"), time.Minute)
				dir := w.copyHome(1)
				markRestored(t, dir)
				w.stopNode(0)
				w.stopNode(1)
				w.restart(1, func(c *node.Config) { c.Dir, c.Bootstrap, c.NewChain = dir, w.nodes[2].Addrs(), false })
				time.Sleep(time.Minute)
				w.replaceLost(1, []int{2}, removeOrdererStep(0))
				time.Sleep(10 * time.Second)
				w.wantNextBlock(2, 1)
			})
		})
	}
}

// Outdated followers answer first. The restored orderer then passes old changes, with or without a restart.
func TestSoakRestoredReplicaPassesOldChanges(t *testing.T) {
	for name, create := range networksOfSeveral {
		for _, way := range []string{"restart", "restored twice", "fixed seed", "removed and added"} {
			t.Run(name+" "+way, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					w := create(t, 5, 3)
					if way != "fixed seed" {
						w.configs[0].Seed = 0 // random at each start
					}
					defer w.stop()
					w.commit(2, w.tx("first"), time.Minute)
					dir := w.copyHome(0)
					markRestored(t, dir)
					w.stopNode(3)
					w.stopNode(4)
					r := rules{testNetwork: w, height: w.nodes[0].Tip().Height}
					switch way {
					case "restart":
						r.change([]int{0, 1, 2}, chain.Step{Action: chain.SetAdmission, Value: chain.AdmitMembers}, add(3), add(4))
					case "restored twice", "fixed seed":
						w.stopNode(0)
						w.restart(0, func(c *node.Config) { c.Dir, c.NewChain = backup(t, dir), false })
						time.Sleep(time.Minute)
					default:
						r.change([]int{0, 1, 2}, removeOrdererStep(0))
						r.change([]int{0, 1, 2}, addOrdererStep(0))
					}
					time.Sleep(10 * time.Second)
					w.stopNode(1)
					time.Sleep(10 * time.Second)
					last := w.lastBlockAtTwo(0)
					w.restart(3, asBefore)
					w.restart(4, asBefore)
					w.restart(0, func(c *node.Config) { c.Dir, c.Bootstrap, c.NewChain = dir, w.allButOrderer(0), false })
					time.Sleep(30 * time.Second)
					if way == "restart" {
						w.stopNode(0)
						w.restart(0, asBefore)
						time.Sleep(20 * time.Second)
					}
					w.restart(1, asBefore)
					w.wantNoOtherBlock(0, last)
				})
			})
		}
	}
}
