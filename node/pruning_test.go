package node_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/block"
	"grapevine/ledger"
	"grapevine/node"
)

// A node keeps three blocks. It deletes no block that its application has not had. A newcomer gets the old blocks from the other peers.
func TestPruning(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const slowAt = 4
		release, delivered := make(chan struct{}), atomic.Uint64{}
		w := newTestNetwork(t, 4, func(i int, c *node.Config) {
			if c.Memory = ledger.NewMemory(); i != 1 {
				return
			}
			c.Keep = ledger.Keep{Blocks: 3}
			c.OnBlock = func(ctx context.Context, b *block.Block) error {
				if b.Height == slowAt {
					select {
					case <-release:
					case <-ctx.Done():
					}
				}
				delivered.Store(b.Height)
				return nil
			}
		})
		defer w.stop()
		for i := range 10 {
			w.commit(2, w.tx(fmt.Sprint("block ", i)), time.Minute)
		}
		time.Sleep(10 * time.Second)
		base := func(i int) uint64 { return uint64(w.series(i)["grapevine_ledger_base_height"]) }
		if got := base(1); got != slowAt {
			t.Errorf("the oldest block is %d, and the application waits for block %d", got, slowAt)
		}
		close(release)
		w.waitFor(time.Minute, "the application has all blocks, and the node keeps three", func() bool { return delivered.Load() == 10 && base(1) == 8 })
		if err := w.nodes[2].PruneNow(ledger.Keep{Blocks: 5}); err != nil || base(2) != 6 {
			t.Errorf("the oldest block is %d, want 6: %v", base(2), err)
		}
		w.nodes[3].SetKeep(ledger.Keep{Blocks: 1})
		w.waitFor(time.Minute, "another setting applies", func() bool { return base(3) == 10 })

		w.stopNode(3)
		w.restart(3, func(c *node.Config) { c.Memory = ledger.NewMemory() })
		w.waitFor(time.Minute, "a newcomer has the chain", func() bool { return w.nodes[3].Tip().Height == 10 })
		w.submit(1, w.tx("the last"))
		w.waitFor(time.Minute, "all nodes have the next block", func() bool {
			return !slices.ContainsFunc(w.nodes, func(nd *node.Node) bool { return nd.Tip().Height != 11 })
		})
	})
}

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
