package node_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/internal/files/homefile"
	"grapevine/internal/test/testkit"
	"grapevine/node"
)

// No block can be sealed without the restored orderer, so its status has to name the flag.
func TestLargeRestoredOneOfTwoNamesARemedy(t *testing.T) {
	for name, create := range networksOfSeveral {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := create(t, 2, 2)
				defer w.stop()
				w.commit(1, w.tx("first"), time.Minute)
				w.stopNode(0)
				markRestored(t, w.configs[0].Dir)
				w.restart(0, func(c *node.Config) { c.Bootstrap = w.allButOrderer(0) })
				w.awaitProblem(0, 2*time.Minute, "--reset-lock")
			})
		})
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

// Both orderers are restored and reset. The bootstrap peer with the last block is down.
func TestLargeRestoredOrderersDoNotVouchForEachOther(t *testing.T) {
	for name, create := range networksOfSeveral {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := create(t, 3, 2)
				defer w.stop()
				w.commit(2, w.tx("first"), time.Minute)
				dirs := []string{w.copyHome(0), w.copyHome(1)}
				last := w.lastBlockAtTwo(0)
				w.stopNode(1)
				for i, dir := range dirs {
					markRestored(t, dir)
					w.restart(i, func(c *node.Config) { c.Dir, c.Bootstrap, c.ResetLock = dir, w.allButOrderer(i), true })
				}
				w.wantNoOtherBlock(0, last)
			})
		})
	}
}

// One of three orderers of an open network is restored from its key. Another one, with the last block, is down.
func TestLargeResetWaitsForTheOtherOrderers(t *testing.T) {
	for name, create := range networksOfSeveral {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := create(t, 3, 3)
				defer w.stop()
				w.commit(2, w.tx("first"), time.Minute)
				w.stopNode(1)
				time.Sleep(10 * time.Second)
				last := w.lastBlockAtTwo(0)
				w.restart(1, asBefore)
				w.restart(0, func(c *node.Config) { c.Dir, c.Bootstrap, c.NewChain = t.TempDir(), w.nodes[1].Addrs(), false })
				time.Sleep(time.Minute)
				w.stopNode(0)
				w.restart(0, func(c *node.Config) { c.ResetLock = true })
				w.wantNoOtherBlock(0, last)
			})
		})
	}
}
