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
	"grapevine/internal/files/homefile"
	"grapevine/internal/test/testkit"
	"grapevine/node"
)

// One peer has the last block, and is down while the orderer is restored. The orderer and the other peer are a majority.
func TestLargeRestoredOrdererWaitsForEveryPeer(t *testing.T) {
	for name, restore := range map[string]func(*testing.T, *node.Config){
		"by peer restore": func(t *testing.T, c *node.Config) {
			markRestored(t, c.Dir)
		},
		"from a copy, with the flag": func(_ *testing.T, c *node.Config) { c.ResetLock = true },
		"from a minimal backup": func(t *testing.T, c *node.Config) {
			for _, name := range []string{homefile.Ledger, homefile.Journal, homefile.Owner, homefile.Incarnation} {
				testkit.NoError(t, os.RemoveAll(filepath.Join(c.Dir, name)))
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newSoloNetwork(t, false)
				defer w.stop()
				w.commit(2, w.tx("first"), time.Minute)
				time.Sleep(10 * time.Second) // time to save its neighbours
				w.stopNode(0)
				w.stopNode(1)
				dir := backup(t, w.configs[0].Dir)
				w.restart(0, func(*node.Config) {})
				w.awaitReadyAt(0)
				r := rules{testNetwork: w, height: 1}
				r.commit(w.tx("after the backup"), 0, 2)
				w.stopNode(0)
				w.stopNode(2)
				w.restart(1, func(*node.Config) {})
				w.restart(0, func(c *node.Config) { c.Dir = dir; restore(t, c) })
				tx := w.tx("after the restore")
				w.submit(0, tx)
				for range 2 { // a restart does not end the wait
					time.Sleep(45 * time.Second)
					if height, err := w.nodes[0].Tip().Height, w.nodes[0].Ready(); height != 1 || !strings.Contains(fmt.Sprint(err), "all peers have to answer") {
						t.Fatalf("the orderer is at height %d: %v", height, err)
					}
					w.stopNode(0)
					w.restart(0, func(*node.Config) {})
				}
				w.stopNode(0)
				w.restart(2, func(*node.Config) {})
				w.restart(0, func(c *node.Config) { c.ResetLock = true })
				w.waitFor(time.Minute, "the orderer continues", func() bool { return w.committedEverywhere([]*block.Tx{tx}) })

				w.stopNode(0) // now the home is intact, and a majority suffices
				w.stopNode(1)
				w.restart(0, func(c *node.Config) { c.ResetLock = false })
				w.awaitReadyAt(0)
			})
		})
	}
}
