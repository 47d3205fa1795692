package node_test

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/ledger"
	"grapevine/node"
)

// Nobody is faulty. All peers keep fewer blocks than max_lifetime, and delete their oldest ones once while a newcomer catches up, as a
// ledger on disk deletes a file.
func TestSoakNewcomerSurvivesOnePruningOfItsNeighbours(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newTestNetwork(t, 3, func(_ int, c *node.Config) { c.Memory = ledger.NewMemory() })
		defer w.stop()
		r := &rules{testNetwork: w}
		for i := range 700 {
			r.commit(w.tx(fmt.Sprint(i, strings.Repeat("x", 10_000))), 0, 1, 2)
		}
		prune := func(keep uint64) {
			for _, n := range w.nodes[:3] {
				if err := n.PruneNow(ledger.Keep{Blocks: keep}); err != nil {
					t.Fatal(err)
				}
			}
		}
		prune(690)
		late := w.joinWith(func(c *node.Config) { c.Dir, c.Memory = "", ledger.NewMemory() }, 0, 1, 2)
		w.waitFor(time.Minute, "the newcomer has a block above its snapshot", func() bool { return w.nodes[late].Tip().Height > 11 })
		prune(350)
		w.waitFor(3*time.Minute, "the newcomer has caught up", func() bool { return w.nodes[late].Tip() == w.nodes[0].Tip() })
	})
}
