package node_test

import (
	"fmt"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/block"
	"grapevine/block/sig"
	"grapevine/dissemination/fresh"
	"grapevine/internal/test/simlinks"
	"grapevine/internal/test/testkit"
	"grapevine/node"
)

// No goroutine of a node outlives Run: otherwise the bubble would panic.
func TestNodeStartsAndStops(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newTestNetwork(t, 1, nil)
		w.stop()
	})
}

func TestTxsAreCommittedEverywhere(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newTestNetwork(t, 5, nil)
		defer w.stop()
		var all []*block.Tx
		for i := range 100 {
			x := w.tx(fmt.Sprint("payload ", i))
			w.submit(i%5, x)
			all = append(all, x)
			time.Sleep(10 * time.Millisecond)
		}
		took := w.waitFor(10*time.Second, "all nodes have committed every transaction", func() bool { return w.committedEverywhere(all) })
		t.Logf("all nodes had committed everything %v after the last transaction, at height %d", took, w.nodes[0].Tip().Height)
	})
}

func TestModes(t *testing.T) {
	for _, mode := range []fresh.Mode{fresh.PullOnly, fresh.PushOnly} {
		t.Run(mode.String(), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newTestNetwork(t, 5, func(_ int, c *node.Config) { c.Protocol.Fresh.Mode, c.Protocol.NoCatchup = mode, true })
				defer w.stop()
				var all []*block.Tx
				for i := range 20 {
					x := w.tx(fmt.Sprint("payload ", i))
					w.submit(i%5, x)
					all = append(all, x)
					time.Sleep(100 * time.Millisecond)
				}
				w.waitFor(30*time.Second, "all nodes have committed every transaction", func() bool { return w.committedEverywhere(all) })
			})
		})
	}
}

func TestLateJoinerCatchesUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		// The third node starts after 60 blocks, and gets none of them by push or pull.
		w := newTestNetwork(t, 2, nil)
		for i := range 60 {
			w.submit(0, w.tx(fmt.Sprint("payload ", i)))
			h := uint64(i + 1)
			w.waitFor(5*time.Second, "node 1 has the block", func() bool { return w.nodes[1].Tip().Height >= h })
		}
		c := w.linkConfig(7)
		c.Genesis, c.Key, c.Seed, c.Bootstrap, c.Logger = w.genesis, sig.NewKey([32]byte{1, 7}), 7, w.nodes[1].Addrs(), testkit.Logger(t, "node 2")
		late, err := node.New(c)
		if err != nil {
			t.Fatal(err)
		}
		synctest.Wait()
		w.nodes = append(w.nodes, late)
		w.run(2)
		took := w.waitFor(10*time.Second, "the late joiner has the tip", func() bool { return w.committedEverywhere(nil) })
		t.Logf("60 blocks were caught up in %v", took)
		w.stop()
	})
}

// Two of five peers are partitioned from the others for 20 s.
func TestPartitionHeals(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newTestNetwork(t, 5, nil)
		defer w.stop()
		far := func(a net.Addr) bool { return simlinks.Host(a) >= 3 }
		partition := func(from, to net.Addr) bool { return far(from) != far(to) }
		w.partition.Store(&partition)
		var all []*block.Tx
		for i := range 100 { // on both sides of the partition; transactions on the smaller side wait there
			x := w.tx(fmt.Sprint("payload ", i))
			w.submit(i%5, x)
			all = append(all, x)
			time.Sleep(200 * time.Millisecond)
		}
		near, behind := w.nodes[0].Tip().Height, w.nodes[4].Tip().Height
		testkit.AtLeast(t, "blocks during the partition", near, 20)
		if behind != 0 || near == 0 {
			t.Fatalf("the heights on the two sides are %d and %d, want blocks only on the first", near, behind)
		}
		w.partition.Store(nil)
		took := w.waitFor(5*time.Second, "all peers have the tip", func() bool { return w.committedEverywhere(nil) && w.nodes[4].Tip().Height >= near })
		t.Logf("%d blocks behind after 20 s; all at the same tip %v after the partition healed", near, took)
		w.waitFor(10*time.Second, "all nodes have committed every transaction", func() bool { return w.committedEverywhere(all) })
		w.awaitAgreement()
	})
}
