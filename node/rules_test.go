package node_test

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/block"
	"grapevine/block/sig"
	"grapevine/chain"
	"grapevine/genesis"
	"grapevine/internal/api/cause"
	"grapevine/internal/files/homefile"
	"grapevine/internal/test/testkit"
	"grapevine/internal/text/refusal"
	"grapevine/ledger"
	"grapevine/mempool"
	"grapevine/node"
	"grapevine/ordering"
)

// administrator signs the changes of a test network's rules.
var administrator = sig.NewKey([32]byte{8})

// change returns a configuration transaction that changes the rules with a number.
func (w *testNetwork) change(rules uint32, steps ...chain.Step) *block.Tx {
	c := chain.SignedChange{Change: chain.Change{Rules: rules, Steps: steps}}
	c.Sign(administrator, w.genesis.ID())
	return c.Tx(w.sender, w.genesis.ID())
}

// A block in the middle of the chain changes the members and the limits. The new rules apply from the next height on,
// at all running peers and at a peer that restarts later.
func TestRulesFollowTheChain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newTestNetwork(t, 4, func(_ int, c *node.Config) { c.Memory = ledger.NewMemory() })
		defer w.stop()
		neighbours := func(want ...int) func() bool {
			return func() bool {
				for i, n := range want {
					if len(w.nodes[i].Neighbours()) != n {
						return false
					}
				}
				return true
			}
		}
		height, rules := uint64(0), uint32(0)
		commitTx := func(tx *block.Tx, nodes ...int) { // and wait for it at these nodes
			t.Helper()
			w.submit(1, tx)
			height++
			for _, i := range nodes {
				w.waitFor(time.Minute, fmt.Sprintf("node %d has block %d", i, height), func() bool { return w.nodes[i].Tip().Height == height })
				if b, err := w.nodes[i].Block(height); err != nil || b.Txs[0].ID() != tx.ID() {
					t.Fatalf("node %d has another block at height %d: %v", i, height, err)
				}
			}
		}
		commit := func(payload string, nodes ...int) { t.Helper(); commitTx(w.tx(payload), nodes...) }
		change := func(nodes []int, steps ...chain.Step) {
			t.Helper()
			commitTx(w.change(rules, steps...), nodes...)
			rules++
		}
		key := func(i int) block.PublicKey { return w.configs[i].Key.Public() }
		all := []int{0, 1, 2, 3}
		commit("open to all", all...)

		change([]int{0, 1, 2}, chain.Step{Action: chain.SetAdmission, Value: chain.AdmitMembers},
			chain.Step{Action: chain.AddMember, Key: key(1)}, chain.Step{Action: chain.AddMember, Key: key(2)})
		w.waitFor(time.Minute, "node 3 is disconnected", neighbours(2, 2, 2, 0))
		commit("without node 3", 0, 1, 2)
		if tip := w.nodes[3].Tip().Height; tip > 2 {
			t.Errorf("node 3 is no member, and has reached height %d", tip)
		}
		change(all, chain.Step{Action: chain.AddMember, Key: key(3)})
		w.waitFor(5*time.Minute, "node 3 is connected again", neighbours(3, 3, 3, 3))

		large := strings.Repeat("x", 500)
		accepts := func(i int) bool {
			t.Helper()
			verdicts, err := w.nodes[i].Submit(t.Context(), []*block.Tx{w.tx(large)})
			if err != nil {
				t.Fatal(err)
			}
			return verdicts[0].Status == mempool.Accepted
		}
		change(all, chain.Step{Action: chain.SetMaxTxBytes, Value: 400})
		for i := range w.nodes {
			if accepts(i) {
				t.Errorf("node %d accepts a transaction above the limit of height %d", i, height)
			}
		}
		w.stopNode(2)
		w.restart(2, func(*node.Config) {})
		w.waitFor(time.Minute, "node 2 is connected again", neighbours(3, 3, 3, 3))
		if accepts(2) {
			t.Error("node 2 does not know the limit after its restart")
		}
		change(all, chain.Step{Action: chain.SetMaxTxBytes, Value: 1000})
		commit(large, all...)
	})
}

// A transaction that is pending while max_lifetime is lowered is dropped, and does not keep later ones out of blocks.
func TestLargeLowerLimitDoesNotStopTheCutter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newTestNetwork(t, 3, nil)
		defer w.stop()
		w.commit(1, w.tx("the first"), time.Minute)
		w.submit(1, w.tx("pending during the change"))
		w.submit(1, w.change(0, chain.Step{Action: chain.SetMaxLifetime, Value: 100}))
		time.Sleep(10 * time.Second)
		for i, nd := range w.nodes {
			if count, _ := nd.Pending(); count != 0 {
				t.Errorf("node %d keeps the transaction that exceeds the limit", i)
			}
		}
		height := w.nodes[1].Tip().Height
		w.commit(1, w.sender.SignTx(w.genesis.ID(), block.TxFields{Nonce: 1 << 20, Expiry: height + 50}), time.Second)
	})
}

// An orderer whose settings exceed lowered limits starts again, and keeps to the limits.
func TestSettingsAboveLoweredLimits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newTestNetwork(t, 2, func(i int, c *node.Config) {
			c.Cutter = ordering.CutterConfig{MaxTxs: 5000, PreferredBytes: 1 << 20}
			if i == 0 {
				c.Dir, c.NewChain = t.TempDir(), true
			} else {
				c.Memory = ledger.NewMemory()
			}
		})
		defer w.stop()
		w.commit(1, w.change(0, chain.Step{Action: chain.SetMaxBlockTxs, Value: 2},
			chain.Step{Action: chain.SetMaxTxBytes, Value: 1000}, chain.Step{Action: chain.SetMaxBodyBytes, Value: 2000}), time.Minute)
		for i := range w.nodes {
			w.stopNode(i)
			w.restart(i, func(c *node.Config) { c.NewChain = false })
		}
		txs := []*block.Tx{w.tx("a"), w.tx("b"), w.tx("c")}
		w.submit(0, txs...)
		w.waitFor(time.Minute, "the transactions are committed", func() bool { return w.committedEverywhere(txs) })
		if height := w.nodes[0].Tip().Height; height != 3 {
			t.Errorf("the height is %d, want 3: the change, and two blocks of at most two transactions", height)
		}
	})
}

// writerRemoval is a network in which the administrator removes one of two busy writers.
type writerRemoval struct {
	nodes    int
	writers  int           // length of the list
	rate     int           // transactions per second, half of them from each busy writer
	duration time.Duration // of the load; the removal is in its middle
}

func TestSoakWriterIsRemovedUnderLoad(t *testing.T) {
	r := writerRemoval{nodes: 5, writers: genesis.MaxWriters, rate: 100, duration: 600 * time.Millisecond}
	if testkit.IsCampaign() {
		r.nodes, r.rate, r.duration = 20, 500, 6*time.Second
	}
	r.runWithEachOrdering(t)
}

func (r writerRemoval) runWithEachOrdering(t *testing.T) {
	bft := raftOrdering(4)
	bft.Type = "bft"
	for _, o := range []genesis.Ordering{{Type: "solo", Orderer: genesis.PeerID(nodeKey(0).Public())}, raftOrdering(4), bft} {
		t.Run(o.Type, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { r.run(t, o) })
		})
	}
}

var removedWriter = sig.NewKey([32]byte{10})

func (r writerRemoval) run(t *testing.T, o genesis.Ordering) {
	w := newNetworkConfigured(t, r.nodes, o, func(i int, c *node.Config) {
		if i >= 4 {
			c.Dir, c.Memory = "", ledger.NewMemory()
		}
	})
	defer w.stop()
	steps := []chain.Step{{Action: chain.SetWriteAccess, Value: chain.WriteListed}, {Action: chain.AddWriter, Key: w.sender.Public()}, {Action: chain.AddWriter, Key: removedWriter.Public()}}
	for i := range r.writers - 2 {
		steps = append(steps, chain.Step{Action: chain.AddWriter, Key: block.PublicKey{byte(i), byte(i >> 8), 1}})
	}
	w.commit(0, w.change(0, steps...), time.Minute)
	before := w.counters()

	removal := w.change(1, chain.Step{Action: chain.RemoveWriter, Key: removedWriter.Public()})
	kept, doomed, refused := r.load(w, removal)
	w.waitFor(time.Minute, "all pools are empty", func() bool {
		return !slices.ContainsFunc(w.nodes, func(nd *node.Node) bool { count, _ := nd.Pending(); return count > 0 || nd.Tip() != w.nodes[0].Tip() })
	})
	time.Sleep(5 * time.Second) // virtual: longer than a watch against censorship waits
	if !w.committedEverywhere(append(kept, removal)) {
		t.Error("a transaction of the remaining writer is not committed")
	}
	closing, committed := w.heightOf(removal), 0
	for height := uint64(2); height <= w.nodes[0].Tip().Height; height++ {
		for _, tx := range w.blockAt(height).Txs {
			if tx.Sender != removedWriter.Public() {
				continue
			}
			if committed++; height > closing {
				t.Errorf("block %d has a transaction of the writer that block %d has removed", height, closing)
			}
		}
	}
	t.Logf("%d blocks, the removal in block %d; committed of the remaining writer: %d; of the removed one: %d committed, %d dropped, %d refused",
		w.nodes[0].Tip().Height, closing, len(kept), committed, doomed-committed, refused)
	if committed == 0 || doomed == committed || refused == 0 {
		t.Error("want transactions of the removed writer that are committed, dropped and refused")
	}
	for key, count := range w.counters() {
		if strings.Contains(key, "offences") && count > 0 || strings.Contains(key, "round_changes") && count > before[key] {
			t.Errorf("%s: %v", key, count)
		}
	}
	w.wantReady()
}

// load submits the transactions to all nodes in turn. The last node is cut off around the removal, and so relays transactions that it cannot
// know to be invalid. The results are the remaining writer's transactions, and how many of the other's were accepted and refused.
func (r writerRemoval) load(w *testNetwork, removal *block.Tx) (kept []*block.Tx, doomed, refused int) {
	var clients sync.WaitGroup
	var mu sync.Mutex
	pairs := r.rate / 2 * int(r.duration.Milliseconds()) / 1000
	for i := range pairs {
		if i == pairs/2 {
			w.disconnect(r.nodes - 1)
			time.AfterFunc(r.duration/4, func() { w.partition.Store(nil) })
			w.submit(1, removal)
		}
		txs := []*block.Tx{w.tx(strings.Repeat("x", 250)), removedWriter.SignTx(w.genesis.ID(), block.TxFields{Nonce: uint64(i), Expiry: 1000, Payload: make([]byte, 250)})}
		kept = append(kept, txs[0])
		clients.Go(func() {
			verdicts, err := w.nodes[i%r.nodes].Submit(w.t.Context(), txs)
			mu.Lock()
			defer mu.Unlock()
			if err != nil || verdicts[0].Status != mempool.Accepted {
				w.t.Errorf("the verdicts are %v, %v", verdicts, err)
				return
			}
			switch code := cause.Code(block.KindPayload, verdicts[1].Err); {
			case verdicts[1].Status == mempool.Accepted:
				doomed++
			case code == refusal.NotWriter, code == refusal.CatchingUp && i%r.nodes == r.nodes-1:
				refused++
			default:
				w.t.Errorf("the verdict on the removed writer is %v", verdicts[1])
			}
		})
		time.Sleep(r.duration / time.Duration(pairs)) // virtual
	}
	clients.Wait()
	return kept, doomed, refused
}

func (w *testNetwork) blockAt(height uint64) *block.Block {
	w.t.Helper()
	b, err := w.nodes[0].Block(height)
	if err != nil {
		w.t.Fatal(err)
	}
	return b
}

// heightOf returns the height of a committed transaction.
func (w *testNetwork) heightOf(tx *block.Tx) (height uint64) {
	for height = 1; !slices.Contains(w.blockAt(height).TxIDs(), tx.ID()); height++ {
	}
	return height
}

// A network whose genesis names no administrators goes on with its old headers. Its orderer's key upgrades it under load: a closing
// block names an administrator, who then changes the rules.
func TestUpgradeOfAnOldNetwork(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var old *genesis.Genesis
		w := newTestNetwork(t, 4, func(i int, c *node.Config) {
			if i == 0 {
				g := *c.Genesis
				g.Administrators = genesis.Administrators{}
				var err error
				if old, err = genesis.New(g); err != nil {
					t.Fatal(err)
				}
			}
			c.Genesis = old
			if c.Dir = t.TempDir(); i == 0 {
				home(t, c)
			}
		})
		defer w.stop()
		w.genesis = old
		var all []*block.Tx
		commit := func(txs ...*block.Tx) {
			t.Helper()
			all = append(all, txs...)
			w.submit(2, txs...)
			w.waitFor(time.Minute, "all nodes have the transactions", func() bool { return w.committedEverywhere(all) })
		}
		commit(w.tx("with an old header"))
		version := func() uint8 {
			t.Helper()
			b, err := w.nodes[3].Block(w.nodes[3].Tip().Height)
			if err != nil {
				t.Fatal(err)
			}
			return b.Version
		}
		if v := version(); v != 1 {
			t.Fatalf("the header has version %d, want 1", v)
		}
		upgrade := func(signer sig.Key, steps ...chain.Step) *block.Tx {
			c := chain.SignedChange{Change: chain.Change{Steps: steps}}
			c.Sign(signer, old.ID())
			return c.Tx(w.sender, old.ID())
		}
		steps := []chain.Step{
			{Action: chain.SetHeaderVersion, Value: block.HeaderVersion3}, {Action: chain.AddAdministrator, Key: administrator.Public()},
			{Action: chain.SetAdministratorThreshold, Value: 2},
		}
		if verdicts, err := w.nodes[1].Submit(t.Context(), []*block.Tx{upgrade(administrator, steps...)}); err != nil || verdicts[0].Err == nil || !strings.Contains(verdicts[0].Err.Error(), "no administrator") {
			t.Errorf("an upgrade that the orderer has not signed: %+v, %v", verdicts, err)
		}
		batch := []*block.Tx{upgrade(w.configs[0].Key, steps...)}
		for i := range 5 {
			batch = append(batch, w.tx(fmt.Sprint("during the upgrade ", i)))
		}
		commit(batch...)
		commit(w.tx("with a new header"))
		if v := version(); v != block.HeaderVersion3 {
			t.Fatalf("the header has version %d, want 3", v)
		}
		change := chain.SignedChange{Change: chain.Change{Rules: 1, Steps: []chain.Step{{Action: chain.SetMaxTxBytes, Value: 400}}}}
		change.Sign(administrator, old.ID())
		change.Sign(w.configs[0].Key, old.ID())
		commit(change.Tx(w.sender, old.ID()))
		w.stopNode(3)
		w.restart(3, func(*node.Config) {})
		commit(w.tx("after a restart"))
	})
}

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
			took := commit(w.tx(fmt.Sprint("after change ", number)))
			testkit.AtMost(t, "time until the new orderer's first block", took, time.Second)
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
