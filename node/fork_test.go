package node_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/block"
	"grapevine/node"
)

// forkWhileDown returns a network whose stopped node 2 has another block at height 2 than the others, as after a careless --reset-lock.
// The others have a number of blocks above that height.
func forkWhileDown(t *testing.T, ahead int) *testNetwork {
	w := newNetworkOnDisk(t, 3)
	w.commit(1, w.tx("the first"), time.Minute)
	w.stopNode(1)
	w.commitAt(2, w.tx("only at node 2"))
	w.stopNode(2)
	w.stopNode(0)
	if err := os.RemoveAll(w.configs[0].Dir); err != nil {
		t.Fatal(err)
	}
	w.restart(1, func(*node.Config) {})
	w.restart(0, func(c *node.Config) {
		c.Dir = t.TempDir()
		home(t, c)
		c.NewChain, c.ResetLock = false, true
	})
	for i := range 1 + ahead {
		w.commitAt(1, w.tx(fmt.Sprint("after the reset ", i)))
	}
	return w
}

// A node returns with a block that the orderer has signed again. All nodes halt with evidence, although no further block is cut.
func TestAReturningNodeRevealsAFork(t *testing.T) {
	for _, ahead := range []int{0, 2} {
		t.Run(fmt.Sprint(ahead, " blocks ahead"), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := forkWhileDown(t, ahead)
				defer w.stop()
				w.restart(2, func(*node.Config) {})
				w.waitUntilHalted("halted at height")
				synctest.Wait()
				for i, c := range w.configs {
					if _, err := os.Stat(filepath.Join(c.Dir, "evidence")); err != nil {
						t.Errorf("node %d: %v", i, err)
					}
				}
			})
		})
	}
}

// A node cannot tell at its start that a trusted block above its tip is of another branch. It finds out, and names a remedy that works.
func TestTrustAboveTheTipOfAnotherBranch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := forkWhileDown(t, 2)
		defer w.stop()
		trusted := w.nodes[1].Tip()
		trust := func(c *node.Config) { c.Trust = block.Tip{Height: trusted.Height, ID: trusted.ID} }
		w.restart(2, trust)
		w.waitFor(time.Minute, "the node names the remedy", func() bool {
			text := fmt.Sprint(w.nodes[2].Ready())
			return strings.Contains(text, "move ledger/ away") && !strings.Contains(text, "administrators")
		})
		w.stopNode(2)
		if err := os.RemoveAll(filepath.Join(w.configs[2].Dir, "ledger")); err != nil {
			t.Fatal(err)
		}
		w.restart(2, trust)
		w.commit(2, w.tx("all together"), time.Minute)
		w.wantReady()
	})
}
