package node_test

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/block"
	"grapevine/chain"
	"grapevine/internal/files/homefile"
	"grapevine/internal/test/testkit"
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

// An orderer sends the first block of its turn, and loses its lock before its ledger has that block. The only peer with the block is down.
func TestLargeLaterOrdererWithoutItsLockSignsNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newTestNetwork(t, 3, func(i int, c *node.Config) {
			if c.Dir = t.TempDir(); i == 0 {
				home(t, c)
			}
		})
		defer w.stop()
		key := func(i int) block.PublicKey { return w.configs[i].Key.Public() }
		w.commit(2, w.change(0, chain.Step{Action: chain.AddOrderer, Key: key(1)}, chain.Step{Action: chain.RemoveOrderer, Key: key(0)}), time.Minute)
		w.stopNode(2)
		w.stopNode(1)
		ledger := filepath.Join(w.configs[1].Dir, homefile.Ledger)
		appointed := backup(t, ledger)
		w.restart(1, func(*node.Config) {})
		w.submit(0, w.tx("in the first block of the second orderer"))
		w.waitFor(time.Minute, "node 0 has the block", func() bool { return w.nodes[0].Tip().Height == 2 })
		signed := w.nodes[0].Tip()
		w.stopNode(0)
		w.stopNode(1)
		testkit.NoError(t, errors.Join(os.RemoveAll(ledger), os.Rename(appointed, ledger), os.Remove(filepath.Join(w.configs[1].Dir, homefile.Lock))))

		w.restart(2, func(*node.Config) {})
		w.restart(1, func(c *node.Config) { c.Alone = true }) // as if a majority without the block had answered
		w.submit(2, w.tx("another"))
		w.waitFor(time.Minute, "the orderer signs, or asks for its operator", func() bool {
			return w.nodes[2].Tip().Height > 1 || strings.Contains(fmt.Sprint(w.nodes[1].Ready()), "--reset-lock")
		})
		if tip := w.nodes[2].Tip(); tip.Height > 1 {
			t.Fatalf("the orderer has signed block %s at height %d, and block %s before", tip.ID.Short(), tip.Height, signed.ID.Short())
		}
		w.stopNode(1)
		w.restart(0, func(*node.Config) {})
		w.restart(1, func(c *node.Config) { c.Alone, c.ResetLock = false, true })
		w.commit(0, w.tx("after the reset"), time.Minute)
	})
}
