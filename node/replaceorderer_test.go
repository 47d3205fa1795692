package node_test

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/block"
	"grapevine/chain"
	"grapevine/node"
)

// The administrators replace the orderer while transactions arrive, and replace it back later. No node restarts, and no block is
// late. Then the orderer that the genesis does not name is killed, and continues with its lock.
func TestLargeReplacedOrderer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newTestNetwork(t, 4, func(i int, c *node.Config) {
			if c.Dir = t.TempDir(); i == 0 {
				home(t, c)
			}
		})
		defer w.stop()
		var all []*block.Tx
		commit := func(tx *block.Tx) time.Duration {
			t.Helper()
			begin := time.Now()
			all = append(all, tx)
			w.submit(2, tx)
			w.waitFor(time.Minute, "all nodes have the transaction", func() bool { return w.committedEverywhere(all) })
			return time.Since(begin)
		}
		replace := func(number uint32, from, to int) {
			t.Helper()
			key := func(i int) block.PublicKey { return w.configs[i].Key.Public() }
			commit(w.change(number, chain.Step{Action: chain.AddOrderer, Key: key(to)}, chain.Step{Action: chain.RemoveOrderer, Key: key(from)}))
			if took := commit(w.tx(fmt.Sprint("after change ", number))); took > time.Second {
				t.Errorf("the first block of node %d took %v, want at most 1 s", to, took)
			}
			if b, err := w.nodes[3].Block(w.nodes[3].Tip().Height); err != nil || b.Producer != key(to) {
				t.Errorf("the block after the change is by %v, want node %d: %v", b.Producer, to, err)
			}
		}
		time.Sleep(30 * time.Second)
		commit(w.tx("by the first orderer"))
		replace(0, 0, 1)
		w.stopNode(1)
		w.restart(1, func(*node.Config) {})
		commit(w.tx("after the restart of the second orderer"))
		replace(1, 1, 0)
		replace(2, 0, 3)
		for i, nd := range w.nodes {
			if err := nd.Ready(); err != nil {
				t.Errorf("node %d: %v", i, err)
			}
		}
	})
}
