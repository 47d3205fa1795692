package node_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/chain"
	"grapevine/genesis"
	"grapevine/internal/admin/newhome"
	"grapevine/internal/files/homefile"
	"grapevine/internal/test/testkit"
	"grapevine/node"
	"grapevine/ordering"
)

// The copy was made after peer init, and is marked as restored.
func TestLargeMarkedCopyHasNoNewKey(t *testing.T) {
	for _, way := range []string{"raft", "bft"} {
		t.Run(way, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				o, dir := raftOrdering(3), ""
				if way == "bft" {
					o.Type = "bft"
				}
				w := newNetworkConfigured(t, 3, o, func(i int, c *node.Config) {
					home(t, c)
					if c.NewChain = false; i == 0 {
						dir = backup(t, c.Dir)
					}
				})
				defer w.stop()
				markRestored(t, dir)
				time.Sleep(15 * time.Second)
				w.stopNode(1)
				time.Sleep(10 * time.Second)
				last := w.lastBlockAtTwo(0)
				w.restart(1, asBefore)
				w.restart(0, func(c *node.Config) { c.Dir, c.Bootstrap = dir, w.allButOrderer(0) })
				w.wantNoOtherBlock(0, last)
			})
		})
	}
}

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

// The minimal backup was made when the network was set up, so its lock has height 0.
func TestLargeMinimalBackupFromBeforeTheFirstBlock(t *testing.T) {
	for _, way := range []string{"first block", "appointed again"} {
		t.Run(way, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newSoloNetwork(t, false)
				defer w.stop()
				dir := onlyFiles(t, w.copyHome(0), homefile.Lock, homefile.Neighbours)
				if way == "appointed again" {
					w.appoint(0, 0, 1)
					w.appoint(1, 1, 0)
				}
				w.stopNode(1)
				last := w.lastBlockAtTwo(0)
				w.restart(1, asBefore)
				w.restart(0, func(c *node.Config) { c.Dir, c.Bootstrap = dir, w.allButOrderer(0) })
				w.wantNoOtherBlock(0, last)
			})
		})
	}
}

// A snapshot is started "once" with --reset-lock. A minimal backup gets its ledger from an archive before its first start.
func TestLargeCopyStaysACopy(t *testing.T) {
	for _, way := range []string{"flag once", "imported ledger"} {
		t.Run(way, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newSoloNetwork(t, false)
				defer w.stop()
				w.commit(2, w.tx("first"), time.Minute)
				dir := w.copyHome(0)
				w.stopNode(1)
				last := w.lastBlockAtTwo(0)
				w.restart(1, asBefore)
				w.configs[0].Bootstrap = w.allButOrderer(0)
				switch way {
				case "flag once":
					w.restart(0, func(c *node.Config) { c.Dir, c.ResetLock = dir, true })
					w.awaitProblem(0, time.Minute, "all peers have to answer")
					w.stopNode(0)
				case "imported ledger":
					dir = onlyFiles(t, dir, homefile.Lock, homefile.Neighbours, homefile.Ledger)
				}
				w.restart(0, func(c *node.Config) { c.Dir, c.ResetLock = dir, false })
				w.wantNoOtherBlock(0, last)
			})
		})
	}
}

// The snapshot is older than the appointment, so peer start refuses --reset-lock, and asks for the mark.
func TestLargeSnapshotFromBeforeTheAppointment(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newSoloNetwork(t, false)
		defer w.stop()
		w.commit(2, w.tx("first"), time.Minute)
		dir := w.copyHome(1)
		w.appoint(0, 0, 1)
		w.stopNode(0)
		last := w.lastBlockAtTwo(1)
		w.restart(0, asBefore)
		w.restart(1, func(c *node.Config) {
			c.Dir, c.Bootstrap = dir, w.allButOrderer(1)
			if err := newhome.CheckResetLock(*c); err != nil && strings.Contains(err.Error(), filepath.Join(dir, homefile.Restored)) {
				markRestored(t, dir)
			}
			testkit.NoError(t, newhome.CheckResetLock(*c))
		})
		w.wantNoOtherBlock(1, last)
	})
}

// A peer whose home was made from an existing key on an idle chain becomes the orderer by a recovery. The old orderer is dead.
func TestLargeRecoveredOrdererWithProvisionedKeyBegins(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newSoloNetwork(t, false)
		defer w.stop()
		w.commit(2, w.tx("first"), time.Minute)
		next := w.join(0, 1, 2)
		time.Sleep(30 * time.Second)
		w.stopNode(0)
		w.replaceLost(1, nil, chain.Step{Action: chain.AddOrderer, Key: nodeKey(next).Public()}, chain.Step{Action: chain.RemoveOrderer, Key: nodeKey(0).Public()})
		w.submit(2, w.tx("after the recovery"))
		w.waitFor(time.Minute, "the new orderer signs", func() bool { return w.nodes[2].Tip().Height == 3 })
	})
}

// An orderer that was appointed later loses its ledger and its log. The followers that answer first have not seen its appointment.
func TestLargeLedgerAndLogAreMovedAway(t *testing.T) {
	for _, way := range []string{"raft at once", "bft in turn", "bft with a lock"} {
		t.Run(way, func(t *testing.T) {
			protocol, way, _ := strings.Cut(way, " ")
			synctest.Test(t, func(t *testing.T) {
				o := raftOrdering(3)
				o.Type, o.Orderers = protocol, genesis.NewPeerList(genesis.PeerID(nodeKey(1).Public()), genesis.PeerID(nodeKey(2).Public()))
				w := newNetworkConfigured(t, 5, o, func(i int, c *node.Config) {
					if initHome(t, c, true); i == 0 && way == "with a lock" {
						testkit.NoError(t, ordering.CreateLock(filepath.Join(c.Dir, homefile.Lock), c.Genesis.ID()))
					}
				})
				defer w.stop()
				w.awaitReady()
				r := rules{testNetwork: w}
				r.change([]int{0, 1, 2, 3, 4}, chain.Step{Action: chain.SetAdmission, Value: chain.AdmitMembers}, add(0), add(1), add(2), add(3), add(4))
				time.Sleep(90 * time.Second) // node 0 has no bootstrap peer, so it listens first
				w.stopNode(3)
				w.stopNode(4)
				r.change([]int{0, 1, 2}, addOrdererStep(0))
				w.awaitReadyAt(0)
				w.stopNode(1)
				time.Sleep(10 * time.Second)
				last := w.lastBlockAtTwo(0)
				w.stopAndLose(0, homefile.Ledger)
				time.Sleep(time.Minute)
				w.restart(3, asBefore)
				w.restart(4, asBefore)
				w.configs[0].Bootstrap = w.allButOrderer(0)
				if way != "at once" {
					w.restart(0, asBefore)
					w.waitFor(time.Minute, "it fetches the followers' block", func() bool { return w.nodes[0].Tip().Height == 1 })
					w.stopNode(0)
				}
				testkit.NoError(t, os.Remove(filepath.Join(w.configs[0].Dir, homefile.VoteLog)))
				w.restart(0, asBefore)
				time.Sleep(30 * time.Second)
				w.restart(1, asBefore)
				w.wantNoOtherBlock(0, last)
			})
		})
	}
}

// A restored former orderer sees a new block without its startup quorum, so it writes no log. Later its ledger is moved away.
func TestSoakMarkReturnsWithoutLedgerAndLog(t *testing.T) {
	for name, create := range networksOfSeveral {
		for _, way := range []string{"restored", "control never restored"} {
			t.Run(name+" "+way, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					w := create(t, 5, 3)
					defer w.stop()
					w.commit(2, w.change(0, chain.Step{Action: chain.SetAdmission, Value: chain.AdmitMembers}, add(0), add(1), add(2), add(3), add(4)), time.Minute)
					time.Sleep(15 * time.Second)
					dir := t.TempDir() // the backup has only the key
					markRestored(t, dir)
					w.stopNode(3)
					w.stopNode(4)
					r := rules{testNetwork: w, height: w.nodes[0].Tip().Height, number: 1}
					r.change([]int{0, 1, 2}, chain.Step{Action: chain.SetMaxTxBytes, Value: 40_000})
					time.Sleep(5 * time.Second)
					w.stopNode(1)
					time.Sleep(10 * time.Second)
					steps := []chain.Step{removeOrdererStep(0), removeOrdererStep(1)}
					if name == "raft" {
						steps = append(steps, chain.Step{Action: chain.SetOrdererThreshold, Value: 1})
					}
					r.change([]int{0, 2}, steps...)
					last := w.nodes[2].Tip()
					w.stopNode(0)
					time.Sleep(time.Minute)
					w.restart(0, func(c *node.Config) {
						if c.Bootstrap, c.NewChain = w.allButOrderer(0), false; way != "control never restored" {
							c.Dir = dir
						}
					})
					time.Sleep(15 * time.Second)
					r.commit(w.tx("young"), 2, 0)
					time.Sleep(time.Minute)
					w.stopAndLose(0, homefile.Ledger)
					w.stopNode(2)
					w.restart(3, asBefore)
					w.restart(4, asBefore)
					w.restart(0, asBefore)
					time.Sleep(time.Minute)
					w.restart(1, asBefore)
					w.wantNoOtherBlock(0, last)
				})
			})
		}
	}
}

// A former orderer was restored long ago. It is appointed again, its predecessor stops, and it restarts on the idle chain.
func TestSoakReappointedOrdererRestartsBesideADeadPeer(t *testing.T) {
	for _, way := range []string{"restored", "control"} {
		t.Run(way, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newSoloNetwork(t, false)
				defer w.stop()
				w.commit(2, w.tx("first"), time.Minute)
				dir := w.copyHome(0)
				markRestored(t, dir)
				w.appoint(0, 0, 1)
				w.stopNode(0)
				time.Sleep(time.Minute)
				w.restart(0, func(c *node.Config) {
					if c.Bootstrap = w.allButOrderer(0); way == "restored" {
						c.Dir = dir
					}
				})
				time.Sleep(15 * time.Second)
				w.commit(2, w.tx("young"), time.Minute)
				w.appoint(1, 1, 0)
				w.awaitReadyAt(0)
				time.Sleep(30 * time.Second)
				w.stopNode(1)
				w.stopNode(0)
				w.restart(0, asBefore)
				w.wantNextBlock(2, 0)
			})
		})
	}
}

// A single orderer loses its ledger and its lock in its second turn. The peers that answer have only the appointment of its first turn.
func TestLargeLedgerAndLockAreLostInASecondTurn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newTestNetwork(t, 3, func(_ int, c *node.Config) { initHome(t, c, true) })
		defer w.stop()
		w.appoint(0, 0, 1)
		w.awaitReadyAt(1)
		time.Sleep(10 * time.Second) // time to save the neighbours
		w.stopNode(0)
		r := rules{testNetwork: w, height: w.nodes[1].Tip().Height, number: 1}
		r.change([]int{1, 2}, addOrdererStep(2), removeOrdererStep(1))
		first := w.nodes[2].Tip()
		r.change([]int{2, 1}, addOrdererStep(1), removeOrdererStep(2))
		w.lastBlockAtTwo(1)
		w.upgrade(1)
		w.stopAndLose(1, homefile.Ledger, homefile.Lock)
		time.Sleep(time.Minute)
		w.restart(0, asBefore)
		w.restart(1, func(c *node.Config) { c.Bootstrap = w.allButOrderer(1) })
		w.wantNoOtherBlock(1, first)
	})
}

// Two of three founders lose their ledgers and logs. Their locks still have height 0.
func TestLargeUpgradedFoundersBeginNoSecondChain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newNetworkConfigured(t, 3, raftOrdering(3), func(_ int, c *node.Config) { initHome(t, c, true) })
		defer w.stop()
		w.awaitReady()
		w.commit(2, w.tx("first"), time.Minute)
		first := w.nodes[2].Tip()
		w.stopNode(2)
		for i := range 2 {
			w.upgrade(i)
			w.stopAndLose(i, homefile.Ledger, homefile.VoteLog)
		}
		w.restart(0, asBefore)
		w.restart(1, asBefore)
		w.wantNoOtherBlock(0, first)
	})
}

// The last of three orderers is restored on an idle chain, so its lock has the proof's height, and it has no log. Then its ledger is moved away.
func TestSoakMarkReturnsWithACurrentLockAndNoLog(t *testing.T) {
	for name, create := range networksOfSeveral {
		for _, way := range []string{"restored", "control never restored"} {
			t.Run(name+" "+way, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					w := create(t, 5, 3)
					defer w.stop()
					w.commit(2, w.change(0, chain.Step{Action: chain.SetAdmission, Value: chain.AdmitMembers}, add(0), add(1), add(2), add(3), add(4)), time.Minute)
					time.Sleep(15 * time.Second)
					w.stopNode(3)
					w.stopNode(4)
					r := rules{testNetwork: w, height: w.nodes[0].Tip().Height, number: 1}
					r.change([]int{0, 1, 2}, chain.Step{Action: chain.SetMaxTxBytes, Value: 40_000})
					time.Sleep(5 * time.Second)
					w.stopNode(1)
					time.Sleep(10 * time.Second)
					steps := []chain.Step{removeOrdererStep(2), removeOrdererStep(1)}
					if name == "raft" {
						steps = append(steps, chain.Step{Action: chain.SetOrdererThreshold, Value: 1})
					}
					for _, i := range []int{1, 3, 4} {
						steps = append(steps, chain.Step{Action: chain.RemoveMember, Key: nodeKey(i).Public()})
					}
					r.change([]int{0, 2}, steps...)
					last := w.nodes[2].Tip()
					r.commit(w.tx("alone"), 0, 2)
					w.stopNode(0)
					time.Sleep(time.Minute)
					if way == "restored" {
						markRestored(t, w.configs[0].Dir)
					}
					w.restart(0, func(c *node.Config) { c.Bootstrap = w.nodes[2].Addrs() })
					time.Sleep(time.Minute)
					_, noLog := os.Stat(filepath.Join(w.configs[0].Dir, homefile.VoteLog))
					t.Log("ready:", w.nodes[0].Ready(), "has a log:", noLog == nil)
					w.stopAndLose(0, homefile.Ledger)
					w.stopNode(2)
					w.restart(3, asBefore)
					w.restart(4, asBefore)
					w.restart(0, asBefore)
					time.Sleep(time.Minute)
					w.restart(1, asBefore)
					w.wantNoOtherBlock(0, last)
				})
			})
		}
	}
}

// Every peer has an orderer.wal, which in a snapshot would claim that the key has not voted in later sets.
func TestLargeMarkedSnapshotWithItsLogIsRefused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newSoloNetwork(t, false)
		defer w.stop()
		w.commit(2, w.tx("first"), time.Minute)
		time.Sleep(10 * time.Second) // for the startup quorum
		w.stopNode(0)
		c := w.configs[0]
		c.Registry = nil
		testkit.NoError(t, os.WriteFile(filepath.Join(c.Dir, homefile.Restored), nil, 0o644))
		if _, err := node.New(c); err == nil || !strings.Contains(err.Error(), homefile.VoteLog) {
			t.Fatalf("New returns %v: want an error that names the log", err)
		}
		markRestored(t, c.Dir)
		w.restart(0, asBefore)
		w.commit(2, w.tx("second"), time.Minute)
	})
}
