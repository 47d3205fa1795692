package node_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/internal/test/testkit"
	"grapevine/node"
	"grapevine/p2p"
	"grapevine/p2p/wire"
)

// newRetiringNetwork returns an open network in which the only orderer and the members 1 to running have stored each other.
// All nodes are stopped, and the further members have never run.
func newRetiringNetwork(t *testing.T, nodes, running int) *testNetwork {
	w := openNodes(t, nodes, usualLink, func(i int, c *node.Config) {
		c.Dir, c.Bootstrap = t.TempDir(), c.Bootstrap[:min(i, 1)]
		if i == 0 {
			home(t, c)
		}
	})
	for i := range running + 1 {
		w.run(i)
	}
	for _, unused := range w.nodes[running+1:] {
		testkit.NoError(t, unused.Close())
	}

	w.commitAndLinger(running, "first")
	for i := range running + 1 {
		w.stopNode(i)
	}
	return w
}

// commitAndLinger commits a transaction at a node, and gives all nodes the time to store their neighbours.
func (w *testNetwork) commitAndLinger(i int, payload string) {
	w.t.Helper()
	testkit.Wait(w.t, "the orderer is ready", func() bool { return w.nodes[0].Ready() == nil && w.nodes[i].Ready() == nil })
	height := w.nodes[0].Tip().Height
	w.submit(i, w.tx(payload))
	testkit.Wait(w.t, "the block is there", func() bool { return w.nodes[i].Tip().Height > height })
	time.Sleep(2 * time.Minute)
}

func (w *testNetwork) startNodes(nodes ...int) {
	for _, i := range nodes {
		w.restart(i, func(*node.Config) {})
	}
}

func (w *testNetwork) stopNodes(nodes ...int) {
	for _, i := range nodes {
		w.stopNode(i)
	}
}

// retire does what the status of the stopped orderer has advised for the members that it names.
func (w *testNetwork) retire(status string) {
	path := filepath.Join(w.configs[0].Dir, p2p.NeighboursFile)

	var kept strings.Builder
	for line := range strings.Lines(string(testkit.Must(os.ReadFile(path)))) {
		shortID := wire.PeerID(strings.TrimSpace(line)).Short()
		if !strings.Contains(status, shortID) {
			kept.WriteString(line)
		}
	}
	testkit.NoError(w.t, os.WriteFile(path, []byte(kept.String()), 0o600))
}

// The orderer sees no departure, so the retired members count until they are half of those that it knows.
func TestStatusSaysHowToRetireMembersThatWereReplacedWhileAllWereStopped(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newRetiringNetwork(t, 5, 2)
		defer w.stop()
		w.startNodes(0, 2, 3)
		w.commitAndLinger(3, "without member 1")
		w.stopNodes(0, 2, 3)

		w.startNodes(0, 3, 4)
		w.awaitProblem(0, time.Minute, "2 of the 4 peers")
		w.awaitProblem(0, time.Minute, "retire them: stop this peer, and delete their lines from the file neighbours")
		status := w.nodes[0].Ready().Error()

		w.stopNodes(0)
		w.retire(status)
		w.startNodes(0)
		w.commitAndLinger(4, "without the members 1 and 2")
	})
}

func TestMembersThatDepartWhileTheOrdererRunsAreRetired(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newRetiringNetwork(t, 4, 3)
		defer w.stop()
		w.startNodes(0, 1, 2, 3)
		w.commitAndLinger(1, "with all members")
		w.stopNodes(2, 3)
		time.Sleep(2 * time.Minute) // time to store its neighbours

		w.stopNodes(0)
		w.startNodes(0)
		w.commitAndLinger(1, "without the members 2 and 3")
	})
}

// Member 2 returns late from a maintenance window, after the orderer has made a block and a backup. Later it alone gets the last block.
func TestRestoredOrdererWaitsForAMemberThatWasAbsentAtItsBackup(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newRetiringNetwork(t, 3, 2)
		defer w.stop()
		w.startNodes(0, 1)
		w.commitAndLinger(1, "without member 2")
		restored := backup(t, w.configs[0].Dir)
		markRestored(t, restored)

		w.startNodes(2)
		w.commitAndLinger(2, "with member 2")
		w.stopNodes(1)
		last := w.lastBlockAtTwo(0)

		w.startNodes(1)
		w.restart(0, func(c *node.Config) { c.Dir, c.ResetLock = restored, true })
		w.wantNoOtherBlock(0, last)
		status := fmt.Sprint(w.nodes[0].Ready())
		if !strings.Contains(status, "missing are "+w.nodes[2].ID().Short()) || strings.Contains(status, "retire") {
			t.Errorf("the restored orderer reports: %s", status)
		}

		w.startNodes(2)
		w.commitAndLinger(2, "after the restore")
		if b := testkit.Must(w.nodes[0].Block(last.Height)); b.ID() != last.ID {
			t.Errorf("the orderer has block %s at height %d, and member 2 had %s", b.ID().Short(), last.Height, last.ID.Short())
		}
	})
}

// The old home catches up with one member, which lacks the last block. The members that have it are down.
func TestOrdererWithAnOldHomeForgetsNoMemberWhileItWaits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newRetiringNetwork(t, 5, 4)
		defer w.stop()
		old := backup(t, w.configs[0].Dir)
		w.startNodes(0, 1, 2, 3, 4)
		w.commitAndLinger(1, "second")
		w.stopNodes(1)
		w.commitAndLinger(2, "third")
		w.stopNodes(0, 2, 3, 4)

		w.configs[0].Dir = old
		w.startNodes(1, 0)
		time.Sleep(10 * time.Minute)

		stored := strings.Fields(string(testkit.Must(os.ReadFile(filepath.Join(old, p2p.NeighboursFile)))))
		if w.nodes[0].Tip().Height != 2 || w.nodes[0].Ready() == nil || len(stored) != 4 {
			t.Errorf("the orderer is at height %d, is not ready for the reason %v, and has stored %q", w.nodes[0].Tip().Height, w.nodes[0].Ready(), stored)
		}
	})
}

func TestOrdererStoresAMemberAgainThatReturnsLate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newRetiringNetwork(t, 3, 2)
		defer w.stop()
		w.startNodes(0, 1)
		w.commitAndLinger(1, "without member 2")
		time.Sleep(10 * time.Second) // just after one of the saves, which are a minute apart by now

		w.startNodes(2)
		time.Sleep(5 * time.Second)
		w.stopNodes(0, 1, 2)

		w.startNodes(0, 2)
		w.commitAndLinger(2, "without member 1")
	})
}
