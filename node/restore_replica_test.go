package node_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/block"
	"grapevine/chain"
	"grapevine/dissemination"
	"grapevine/genesis"
	"grapevine/internal/admin/newhome"
	"grapevine/internal/files/homefile"
	"grapevine/internal/test/testkit"
	"grapevine/node"
)

// The backup is older than the last change of the rules. Two outdated followers answer first.
func TestLargeRestoredReplicaTakesNoOldSetForNew(t *testing.T) {
	for _, way := range []string{"raft", "bft", "grown from solo"} {
		t.Run(way, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var w *testNetwork
				steps := []chain.Step{addOrdererStep(2)}
				switch way {
				case "bft":
					w = newBFTNetwork(t, 5, 2)
				case "grown from solo":
					w = newTestNetwork(t, 5, func(_ int, c *node.Config) { home(t, c) })
					steps = append(steps, addOrdererStep(1), chain.Step{Action: chain.SetOrdererThreshold, Value: 2})
				default:
					w = newRaftNetwork(t, 5, 2)
				}
				defer w.stop()
				w.commit(2, w.tx("first"), time.Minute)
				dir := w.copyHome(0)
				markRestored(t, dir)
				w.stopNode(3)
				w.stopNode(4)
				r := rules{testNetwork: w, height: w.nodes[0].Tip().Height}
				r.change([]int{0, 1, 2}, steps...)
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
		})
	}
}

// The snapshot was made while the new orderer waited for its peers. The operator runs touch restored.
func TestLargeSnapshotFromTheFirstStart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := openNodes(t, 3, usualLink, func(_ int, c *node.Config) { home(t, c) })
		dir := backup(t, w.configs[0].Dir)
		w.runAll()
		defer w.stop()
		f, err := os.OpenFile(filepath.Join(dir, homefile.Restored), os.O_CREATE|os.O_WRONLY, 0o644)
		testkit.NoError(t, err)
		f.Close()
		time.Sleep(15 * time.Second)
		w.stopNode(1)
		last := w.lastBlockAtTwo(0)
		w.restart(1, asBefore)
		w.restart(0, func(c *node.Config) { c.Dir, c.Bootstrap = dir, w.allButOrderer(0) })
		w.wantNoOtherBlock(0, last)
	})
}

// A restored one of three orderers votes again when its peers are there.
func TestSoakRestoredReplicaContinues(t *testing.T) {
	for name, create := range map[string]func(*testing.T, int, int) *testNetwork{"raft": newRaftNetwork, "bft": newBFTNetwork} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := create(t, 3, 3)
				defer w.stop()
				w.commit(2, w.tx("first"), time.Minute)
				dir := w.copyHome(0)
				markRestored(t, dir)
				w.commit(2, w.change(0, chain.Step{Action: chain.SetAdmission, Value: chain.AdmitMembers}), time.Minute)
				w.stopNode(0)
				w.restart(0, func(c *node.Config) { c.Dir, c.Bootstrap = dir, w.allButOrderer(0) })
				time.Sleep(90 * time.Second)
				w.stopNode(1)
				time.Sleep(10 * time.Second)
				w.lastBlockAtTwo(0)
			})
		})
	}
}

type networkMaker func(t *testing.T, nodes, orderers int) *testNetwork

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

// All orderers but one are restored from their keys, without a flag. They take long to fetch an old change of the rules.
func TestSoakOrderersRestoredTogetherPassAnOldChange(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const orderers, intact = 4, 3
		o := raftOrdering(orderers)
		o.Type = "bft"
		w := newNetworkOnLinks(t, orderers, 500_000, o, func(int, *node.Config) {})
		defer w.stop()
		w.commitLarge(80)
		w.commit(0, w.change(0, chain.Step{Action: chain.SetMaxTxBytes, Value: 40_000}), time.Minute)
		changed := w.nodes[0].Tip().Height
		w.commitLarge(40)
		for i := range orderers {
			w.stopNode(i)
		}
		w.restart(intact, func(*node.Config) {})
		for i := range intact {
			w.restart(i, func(c *node.Config) { c.Dir, c.Bootstrap = t.TempDir(), w.nodes[intact].Addrs() })
		}
		w.submit(0, w.tx("pending"))
		w.waitFor(10*time.Minute, "an orderer has fetched the change", func() bool { return w.nodes[0].Tip().Height >= changed })
		w.wantNoFork(intact, 2*time.Minute)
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

// An appointed orderer is restored from its key, while all other peers run. Its link fails for a minute during the catch-up. Afterwards it
// passes the block that has appointed it, and must not sign there again.
func TestLargeOutageDuringRestoreForksNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newNetworkOnLinks(t, 3, 1e6, genesis.Ordering{Type: "solo", Orderer: genesis.PeerID(nodeKey(0).Public())}, func(int, *node.Config) {})
		defer w.stop()
		large := strings.Repeat("x", 60<<10)
		for range 10 {
			w.commit(0, w.tx(large), time.Minute)
		}
		w.appoint(0, 0, 1)
		last := w.tx(large)
		w.commit(1, last, time.Minute)
		for _, i := range []int{0, 2} { // so that they announce no old headers, which would prove a height
			w.stopNode(i)
			w.restart(i, func(*node.Config) {})
		}
		time.Sleep(5 * time.Second)
		w.stopNode(1)
		w.restart(1, func(c *node.Config) { c.Dir = t.TempDir() })
		w.submit(2, w.tx("waits for the orderer"))
		time.Sleep(2500 * time.Millisecond)
		w.disconnect(1)
		time.Sleep(time.Minute)
		w.partition.Store(nil)
		time.Sleep(time.Minute)
		if !w.committedEverywhere([]*block.Tx{last}) || w.nodes[2].Ready() != nil {
			t.Errorf("the orderer is at height %d: %v", w.nodes[1].Tip().Height, w.nodes[1].Ready())
		}
	})
}

// A peer that loses its link during its first catch-up no longer sees a longer chain, but has not caught up.
func TestLargeOutageDuringCatchUpMakesNoPeerReady(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newNetworkOnLinks(t, 2, 1e6, genesis.Ordering{Type: "solo", Orderer: genesis.PeerID(nodeKey(0).Public())}, func(int, *node.Config) {})
		defer w.stop()
		for range 60 {
			w.commit(0, w.tx(strings.Repeat("x", 15<<10)), time.Minute)
		}
		w.stopNode(1)
		time.Sleep(15 * time.Second)
		w.restart(1, func(c *node.Config) { c.Dir = t.TempDir() })
		time.Sleep(1500 * time.Millisecond)
		w.disconnect(1)
		time.Sleep(time.Minute)
		w.partition.Store(nil)
		w.waitFor(2*time.Minute, "the peer to be ready", func() bool { return w.nodes[1].Ready() == nil })
		if height := w.nodes[1].Tip().Height; height+dissemination.CatchupGap < 60 {
			t.Errorf("the peer is ready at height %d of 60", height)
		}
	})
}
