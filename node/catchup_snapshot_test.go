package node_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/block"
	"grapevine/chain"
	"grapevine/genesis"
	"grapevine/internal/test/testkit"
	"grapevine/ledger"
	"grapevine/mempool"
	"grapevine/node"
)

// newLongChain returns a network in which transactions live for 10 blocks, and whose chain has the given height.
func newLongChain(t *testing.T, n int, height uint64) *rules {
	t.Helper()
	solo := genesis.Ordering{Type: "solo", Orderer: genesis.PeerID(nodeKey(0).Public())}
	return newLongChainOf(t, n, height, solo, func(c *node.Config) { c.Memory = ledger.NewMemory() })
}

// newLongChainOf is newLongChain with the given orderers, and with changed settings.
func newLongChainOf(t *testing.T, n int, height uint64, o genesis.Ordering, change func(*node.Config)) *rules {
	t.Helper()
	g, err := genesis.New(genesis.Genesis{
		ChainID:        "test",
		Ordering:       o,
		Administrators: genesis.Administrators{Keys: []string{genesis.PeerID(administrator.Public())}, Threshold: 1},
		Admission:      genesis.Admission{Type: "open"},
		Limits:         genesis.Limits{MaxLifetime: 10},
	})
	if err != nil {
		t.Fatal(err)
	}
	w := newTestNetwork(t, n, func(_ int, c *node.Config) {
		c.Genesis = g
		change(c)
	})
	w.genesis = g
	r := &rules{testNetwork: w}
	nodes := make([]int, n)
	for i := range nodes {
		nodes[i] = i
	}
	for r.height < height {
		r.grow(nodes...)
	}
	time.Sleep(time.Minute) // a peer that has only old blocks has not caught up
	return r
}

// grow commits a transaction that lives for 10 blocks.
func (r *rules) grow(nodes ...int) {
	r.t.Helper()
	r.nonce++
	r.commit(r.sender.SignTx(r.genesis.ID(), block.TxFields{Nonce: r.nonce, Expiry: r.height + 10}), nodes...)
}

func TestLargeNewcomerBeginsAtSnapshot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newLongChain(t, 3, 20)
		defer r.stop()
		r.change([]int{0, 1, 2}, chain.Step{Action: chain.SetMaxBlockTxs, Value: 50}) // the newcomer needs this block, though it is below the snapshot
		for r.height < 100 {
			r.grow(0, 1, 2)
		}
		time.Sleep(time.Minute)
		log := &testkit.Buffer{}
		first := r.joinWith(func(c *node.Config) { c.Logger = slog.New(slog.NewTextHandler(log, nil)) }, 1)
		if err := r.nodes[first].Ready(); err == nil {
			t.Error("a newcomer without blocks is ready")
		}
		took := r.waitFor(10*time.Second, "the newcomer is ready", func() bool { return r.nodes[first].Ready() == nil })
		t.Logf("the newcomer was ready after %v", took)
		r.waitFor(3*time.Second, "the newcomer has the tip", func() bool { return r.nodes[first].Tip() == r.nodes[0].Tip() })
		if !log.HasLine("beginning the chain at a snapshot", " height=90 ") { // older blocks may have followed already
			t.Error("the newcomer has not begun at the snapshot at height 90")
		}
		if _, err := r.nodes[first].Block(91); err != nil {
			t.Error(err)
		}
		r.grow(first, 0, 1, 2)
		r.change([]int{first, 0, 1, 2}, chain.Step{Action: chain.SetMaxBlockTxs, Value: 60}) // submitted to the newcomer

		r.waitFor(time.Minute, "the newcomer has all blocks", func() bool { return r.hasBlock(first, 1) })
		for _, i := range []int{0, 1, 2} { // only the first newcomer remains
			r.leave(i)
		}
		second := r.join(first)
		r.waitFor(20*time.Second, "the second newcomer has the tip", func() bool { return r.nodes[second].Tip() == r.nodes[first].Tip() })
		r.waitFor(20*time.Second, "the second newcomer is ready", func() bool { return r.nodes[second].Ready() == nil })
	})
}

// The application decides at which height the chain may begin.
func TestApplicationDecidesWhereItsNodeJoins(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newLongChain(t, 2, 60)
		defer r.stop()
		for _, from := range []uint64{0, 1, 30, 60} {
			var first, last atomic.Uint64
			i := len(r.nodes)
			r.joinWith(func(c *node.Config) {
				c.OnBlockFrom = from
				c.OnBlock = func(_ context.Context, b *block.Block) error {
					first.CompareAndSwap(0, b.Height)
					last.Store(b.Height)
					return nil
				}
			}, 0)
			r.waitFor(time.Minute, "the application has all blocks", func() bool { return last.Load() == r.height })
			if want := max(from, 1); first.Load() != want {
				t.Errorf("the application gets blocks from %d on, want %d", first.Load(), want)
			}
			hasFirst := r.hasBlock(i, 1)
			if want := from < 2; hasFirst != want {
				t.Errorf("for an application that needs the blocks from %d on, the node has the first block: %v", from, hasFirst)
			}
		}
	})
}

// All peers have deleted the first blocks, and keep fewer than transactions can live for. A newcomer begins with what there is, and
// takes transactions.
func TestNewcomerAmongPrunedPeers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newTestNetwork(t, 3, func(_ int, c *node.Config) { c.Memory = ledger.NewMemory() })
		defer w.stop()
		for i := range 40 {
			w.commit(2, w.tx(fmt.Sprint("block ", i)), time.Minute)
		}
		for i, nd := range w.nodes {
			w.waitFor(time.Minute, "the node has all blocks", func() bool { return nd.Tip().Height == 40 })
			if err := nd.PruneNow(ledger.Keep{Blocks: 10}); err != nil || w.series(i)["grapevine_ledger_base_height"] != 31 {
				t.Fatalf("node %d has blocks below 31: %v", i, err)
			}
		}
		newcomer := w.join(0)
		w.waitFor(time.Minute, "the newcomer is ready", func() bool { return w.nodes[newcomer].Ready() == nil })
		w.waitFor(time.Minute, "the newcomer has the tip", func() bool { return w.nodes[newcomer].Tip().Height == 40 })
		if base := w.series(newcomer)["grapevine_ledger_base_height"]; base != 32 {
			t.Errorf("the newcomer's first block is %v, want the one after the snapshot at height 31", base)
		}
		w.submit(newcomer, w.tx("from the newcomer"))
		w.waitFor(time.Minute, "all nodes have its block", func() bool {
			return !slices.ContainsFunc(w.nodes, func(nd *node.Node) bool { return nd.Tip().Height != 41 })
		})
		w.stopNode(newcomer)
		w.restart(newcomer, func(c *node.Config) { c.Trust = block.Tip{Height: 2, ID: block.ID{1}} })
		if tip := w.nodes[newcomer].Tip().Height; tip != 41 {
			t.Errorf("after a start with a trusted block below its ledger the newcomer is at height %d", tip)
		}
	})
}

// All peers keep fewer blocks than transactions live for. A newcomer recognizes a transaction of a block that nobody has, and can become the
// only orderer.
func TestLargeNoTransactionIsCommittedTwiceAfterASnapshot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newTestNetwork(t, 3, func(_ int, c *node.Config) { c.Memory = ledger.NewMemory() })
		defer w.stop()
		var txs []*block.Tx
		for i := range 40 {
			txs = append(txs, w.tx(fmt.Sprint("block ", i+1)))
			w.commit(2, txs[i], time.Minute)
		}
		for _, nd := range w.nodes {
			w.waitFor(time.Minute, "the node has all blocks", func() bool { return nd.Tip().Height == 40 })
			if err := nd.PruneNow(ledger.Keep{Blocks: 10}); err != nil {
				t.Fatal(err)
			}
		}
		newcomer := w.join(0)
		w.waitFor(time.Minute, "the newcomer is ready", func() bool { return w.nodes[newcomer].Ready() == nil && w.nodes[newcomer].Tip().Height == 40 })
		repeated := txs[4] // in block 5
		verdicts, err := w.nodes[newcomer].Submit(t.Context(), []*block.Tx{repeated})
		if err != nil || verdicts[0].Status != mempool.Committed {
			t.Errorf("the verdict on the transaction of block 5 is %+v, %v", verdicts, err)
		}
		w.submit(1, w.change(0, chain.Step{Action: chain.AddOrderer, Key: nodeKey(newcomer).Public()}, chain.Step{Action: chain.RemoveOrderer, Key: nodeKey(0).Public()}))
		w.waitFor(time.Minute, "the newcomer is the orderer", func() bool { return w.nodes[newcomer].Tip().Height == 41 })
		w.submit(1, w.tx("for the new orderer"))
		w.waitFor(time.Minute, "all nodes have its block", func() bool {
			return !slices.ContainsFunc(w.nodes, func(nd *node.Node) bool { return nd.Tip().Height != 42 })
		})
		if b, err := w.nodes[newcomer].Block(42); err != nil || slices.Contains(b.TxIDs(), repeated.ID()) {
			t.Errorf("the newcomer has committed the transaction of block 5 again, in block 42: %v", err)
		}
		for i := range 3 {
			if err := w.nodes[i].HaltedBy(); err != nil {
				t.Errorf("node %d: %v", i, err)
			}
		}
	})
}

// A node that has begun at a snapshot fetches older blocks, as many as it keeps. It says so if nobody has them.
func TestLargeNewcomerFetchesOldBlocks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newLongChain(t, 2, 60)
		defer r.stop()
		base := func(i int) int { return int(r.series(i)["grapevine_ledger_base_height"]) }
		some := r.joinWith(func(c *node.Config) { c.Keep = ledger.Keep{Blocks: 40} }, 0)
		r.waitFor(time.Minute, "the node has 40 blocks", func() bool { return base(some) == 21 })
		all := r.join(some) // its only bootstrap peer does not have the first block
		r.waitFor(time.Minute, "the node has all blocks", func() bool { return r.hasBlock(all, 1) })
		for height := uint64(1); height <= r.height; height++ {
			b, err := r.nodes[all].Block(height)
			if want, _ := r.nodes[0].Block(height); err != nil || b.ID() != want.ID() {
				t.Errorf("block %d of the newcomer: %v", height, err)
			}
		}
		for _, i := range []int{0, 1, all} {
			r.leave(i)
		}
		last := r.join(some)
		r.waitFor(time.Minute, "the node has the blocks that there are", func() bool { return base(last) == 22 }) // the snapshot below is at height 21
	})
}

func (w *testNetwork) hasBlock(i int, height uint64) bool {
	_, err := w.nodes[i].Block(height)
	return err == nil
}

// A peer returns after all others have deleted the block that it needs next. It is not ready, and says what is missing.
func TestLargePeerWhoseNextBlockIsDeleted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newLongChain(t, 3, 5)
		defer r.stop()
		r.stopNode(2)
		for r.height < 60 {
			r.grow(0, 1)
		}
		newcomer := r.joinWith(func(c *node.Config) { c.Keep = ledger.Keep{Blocks: 10} }, 0) // has no old blocks
		r.waitFor(20*time.Second, "the newcomer is ready", func() bool { return r.nodes[newcomer].Ready() == nil })
		r.leave(0)
		r.leave(1)
		r.restart(2, func(c *node.Config) { c.Bootstrap = r.nodes[newcomer].Addrs() })
		r.waitFor(time.Minute, "the returned peer says what is missing", func() bool {
			err := r.nodes[2].Ready()
			return err != nil && strings.Contains(err.Error(), "no peer has the block at height 6 any more, the oldest that the neighbours have is at height 51")
		})
	})
}

// A peer returns after all others have deleted the block that it needs next. It need not keep its old blocks, and so continues where the others'
// blocks begin.
func TestLargePeerContinuesAtANewBase(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newLongChain(t, 3, 5)
		defer r.stop()
		r.stopNode(2)
		for r.height < 60 {
			r.grow(0, 1)
		}
		base := func(i int) int { return int(r.series(i)["grapevine_ledger_base_height"]) }
		newcomer := r.joinWith(func(c *node.Config) {
			c.Dir, c.Memory, c.Keep = "", ledger.NewMemory(), ledger.Keep{Blocks: 10}
		}, 0)
		r.waitFor(20*time.Second, "the newcomer is ready", func() bool { return r.nodes[newcomer].Ready() == nil })
		r.leave(1)
		r.restart(2, func(c *node.Config) { c.Bootstrap, c.Keep = r.nodes[newcomer].Addrs(), ledger.Keep{Blocks: 20} })
		r.waitFor(time.Minute, "the returned peer has the tip", func() bool { return r.nodes[2].Tip() == r.nodes[0].Tip() })
		r.stopNode(2)
		for r.height < 120 {
			r.grow(0, newcomer)
		}
		if err := r.nodes[0].PruneNow(ledger.Keep{Blocks: 15}); err != nil {
			t.Fatal(err)
		}
		r.waitFor(time.Minute, "the others have deleted what the peer needs", func() bool { return base(newcomer) > 100 && base(0) > 100 })
		r.stopNode(newcomer)
		r.stopNode(0)
		r.restart(0, func(*node.Config) {}) // now it does not have the last announcements in memory
		r.restart(newcomer, func(c *node.Config) { c.Bootstrap = r.nodes[0].Addrs() })
		r.restart(2, func(c *node.Config) { c.Bootstrap = r.nodes[0].Addrs() })
		r.waitFor(time.Minute, "the returned peer continues at a snapshot", func() bool { return r.nodes[2].Tip() == r.nodes[0].Tip() })
		r.waitFor(20*time.Second, "it is ready", func() bool { return r.nodes[2].Ready() == nil })
		if r.hasBlock(2, 60) || !r.hasBlock(2, 115) {
			t.Error("it does not have the blocks that the others have")
		}
	})
}

// Two newcomers find each other before they find the network. None of them takes the other's empty chain for the network's.
func TestLargeNewcomersAreNotReadyWithoutTheChain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newLongChain(t, 2, 60)
		defer r.stop()
		first := r.join(0)
		second := r.join(first, 0)
		testkit.WaitNoError(t, "both newcomers are ready", func() error {
			var problems []error
			for _, i := range []int{first, second} {
				err := r.nodes[i].Ready()
				if err == nil && r.nodes[i].Tip().Height < 30 {
					t.Fatalf("node %d is ready at height %d", i, r.nodes[i].Tip().Height)
				}
				problems = append(problems, err)
			}
			return errors.Join(problems...)
		})
	})
}

// One of several orderers has lost its ledger, but not its own state. It begins at a snapshot, and takes part again.
func TestLargeOrdererWithoutItsLedger(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newLongChainOf(t, 4, 60, raftOrdering(4), func(c *node.Config) { c.Dir, c.NewChain = t.TempDir(), true })
		defer r.stop()
		r.stopNode(1)
		if err := os.RemoveAll(filepath.Join(r.configs[1].Dir, "ledger")); err != nil {
			t.Fatal(err)
		}
		for _, i := range []int{0, 2, 3} { // afterwards these do not have the announcements of the first blocks in memory
			r.stopNode(i)
			r.restart(i, func(c *node.Config) { c.NewChain = false })
			r.waitFor(time.Minute, "the other orderer is connected again", func() bool { return len(r.nodes[i].Neighbours()) == 2 })
		}
		r.restart(1, func(c *node.Config) { c.NewChain = false })
		r.waitFor(time.Minute, "the orderer is at the tip", func() bool { return r.nodes[1].Tip().Height == r.height })
		if r.hasBlock(1, 1) { // it adds the old ones later, perhaps before a leader is elected
			t.Error("the orderer has fetched all blocks")
		}
		r.waitFor(time.Minute, "the orderer is ready", func() bool { return r.nodes[1].Ready() == nil })
		r.stopNode(2) // now its signature is needed
		r.grow(0, 1, 3)
		r.restart(2, func(c *node.Config) { c.NewChain = false })
	})
}
