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

func TestOrdererSignsAfterMembersWereReplacedWhileAllWereStopped(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newRetiringNetwork(t, 6, 2)
		defer w.stop()
		for newcomer := 3; newcomer < 6; newcomer++ {
			w.startNodes(0, newcomer-1, newcomer)
			w.commitAndLinger(newcomer, fmt.Sprint("with member ", newcomer))
			w.stopNodes(0, newcomer-1, newcomer)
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
