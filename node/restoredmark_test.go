package node_test

import (
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/block"
	"grapevine/chain"
	"grapevine/genesis"
	"grapevine/internal/admin/newhome"
	"grapevine/internal/files/homefile"
	"grapevine/internal/test/simlinks"
	"grapevine/internal/test/testkit"
	"grapevine/node"
	"grapevine/ordering"
)

func asBefore(*node.Config) {}

// copyHome stops a node, copies its home, and starts it again.
func (w *testNetwork) copyHome(i int) string {
	time.Sleep(10 * time.Second) // time to save its neighbours
	w.stopNode(i)
	dir := backup(w.t, w.configs[i].Dir)
	w.restart(i, asBefore)
	time.Sleep(15 * time.Second)
	return dir
}

// lastBlockAtTwo has the orderer make a block for node 2, and stops both.
func (w *testNetwork) lastBlockAtTwo(orderer int) block.Tip {
	r := rules{testNetwork: w, height: w.nodes[2].Tip().Height}
	r.commit(w.tx("after the backup"), orderer, 2)
	last := w.nodes[2].Tip()
	w.stopNode(orderer)
	w.stopNode(2)
	return last
}

func (w *testNetwork) wantNoOtherBlock(orderer int, last block.Tip) {
	w.t.Helper()
	w.submit(orderer, w.tx("after the restore"))
	time.Sleep(70 * time.Second)
	if b, err := w.nodes[orderer].Block(last.Height); err == nil && b.ID() != last.ID {
		w.restart(2, asBefore)
		time.Sleep(20 * time.Second)
		w.t.Fatalf("fork at height %d: %s and %s; node 2 returns: %.90v", last.Height, last.ID.Short(), b.ID().Short(), w.nodes[2].Ready())
	}
}

// markRestored prepares a copy of a home for its first start by hand, as the manual of release 0.5.0 says.
func markRestored(t *testing.T, dir string) {
	testkit.NoError(t, os.RemoveAll(filepath.Join(dir, homefile.VoteLog)))
	testkit.NoError(t, os.WriteFile(filepath.Join(dir, homefile.Restored), nil, 0o644))
}

// onlyFiles returns a new directory with some entries of a home.
func onlyFiles(t *testing.T, from string, names ...string) string {
	dir := t.TempDir()
	for _, name := range names {
		testkit.NoError(t, os.Rename(filepath.Join(from, name), filepath.Join(dir, name)))
	}
	return dir
}

// The restored orderer waits for a stored neighbour, and is restarted.
func TestSoakRollCallKeepsItsListAcrossARestart(t *testing.T) {
	for _, way := range []string{"gossip soon", "newcomers"} {
		t.Run(way, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newSoloNetwork(t, false)
				defer w.stop()
				w.commit(2, w.tx("first"), time.Minute)
				dir := w.copyHome(0)
				markRestored(t, dir)
				cut := func(a, b net.Addr) bool { return simlinks.Host(a) == 1 || simlinks.Host(b) == 1 }
				w.partition.Store(&cut)
				last := w.lastBlockAtTwo(0)
				time.Sleep(time.Second)
				w.partition.Store(nil)
				if way != "gossip soon" {
					time.Sleep(3 * time.Minute)
				}
				if way == "newcomers" {
					for range 7 {
						w.join(1)
					}
				}
				w.restart(0, func(c *node.Config) { c.Dir, c.Bootstrap = dir, w.nodes[1].Addrs() })
				w.wantNoOtherBlock(0, last)
				w.stopNode(0)
				w.restart(0, asBefore)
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

func (w *testNetwork) allButOrderer(orderer int) (addrs []string) {
	for i, c := range w.configs {
		if i != orderer {
			addrs = append(addrs, c.Listen[0]+"/p2p/"+string(w.nodes[i].ID()))
		}
	}
	return addrs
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

// A stranger's false height keeps a restored orderer waiting, and the remedy in its status works.
func TestLargeRollCallHasARemedyForALiar(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newSoloNetwork(t, false)
		defer w.stop()
		w.commit(2, w.tx("first"), time.Minute)
		time.Sleep(10 * time.Second) // time to save its neighbours
		w.stopNode(0)
		markRestored(t, w.configs[0].Dir)
		w.restart(0, asBefore)
		defer w.claim(nodeKey(50), 1, 1000, nil, 0)()
		w.awaitProblem(0, 2*time.Minute, "no such blocks exist, add --alone")
		w.stopNode(0)
		w.restart(0, func(c *node.Config) { c.Alone = true })
		w.commit(2, w.tx("second"), time.Minute)
	})
}

// Three peers. The one with the last block answers, and stops before it has sent the block. Then the orderer is restarted.
func TestLargeRollCallRemembersAPeerThatLeft(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newNodesOnLinks(t, 3, 250_000, func(_ int, c *node.Config) { home(t, c) })
		defer w.stop()
		w.commit(2, w.tx("first"), time.Minute)
		dir := w.copyHome(0)
		markRestored(t, dir)
		w.stopNode(1)
		r := rules{testNetwork: w, height: 1}
		r.commit(w.tx(strings.Repeat("x", 60_000)), 0, 2)
		last := w.nodes[2].Tip()
		w.stopNode(0)
		w.stopNode(2)
		w.restart(2, asBefore)
		w.restart(0, func(c *node.Config) { c.Dir, c.Bootstrap = dir, w.allButOrderer(0)[:1] })
		w.waitFor(time.Minute, "node 2 answers", func() bool { return len(w.nodes[0].Neighbours()) == 1 })
		time.Sleep(300 * time.Millisecond)
		w.stopNode(2)
		w.restart(1, asBefore)
		w.wantNoOtherBlock(0, last)
		w.stopNode(0)
		w.restart(0, asBefore)
		w.wantNoOtherBlock(0, last)
	})
}

// Most members are no neighbours of the restored orderer, and the chain is idle.
func TestSoakRollCallInAPartialMesh(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := openNodes(t, 12, usualLink, func(_ int, c *node.Config) { home(t, c); c.Neighbours = 4 })
		w.runAll()
		defer w.stop()
		steps := []chain.Step{{Action: chain.SetAdmission, Value: chain.AdmitMembers}}
		for i := 1; i < 12; i++ {
			steps = append(steps, add(i))
		}
		w.commit(0, w.change(0, steps...), time.Minute)
		dir := w.copyHome(0)
		w.commit(2, w.tx("second"), time.Minute)
		w.stopNode(0)
		w.restart(0, func(c *node.Config) { c.Dir, c.ResetLock = dir, true })
		w.commit(2, w.tx("third"), time.Minute)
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
