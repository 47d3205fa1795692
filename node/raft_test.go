package node_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"grapevine/block"
	"grapevine/chain"
	"grapevine/genesis"
	"grapevine/internal/test/testkit"
	"grapevine/node"
)

// commit submits a transaction to a node, and waits until all nodes have committed it.
func (w *testNetwork) commit(i int, tx *block.Tx, most time.Duration) time.Duration {
	w.t.Helper()
	w.submit(i, tx)
	return w.waitFor(most, "all nodes have committed the transaction", func() bool { return w.committedEverywhere([]*block.Tx{tx}) })
}

// producer returns the number of the node that has made the last block.
func (w *testNetwork) producer() int {
	w.t.Helper()
	b, err := w.nodes[0].Block(w.nodes[0].Tip().Height)
	if err != nil {
		w.t.Fatal(err)
	}
	for i, c := range w.configs {
		if c.Key.Public() == b.Producer {
			return i
		}
	}
	w.t.Fatal("the last block is by no node")
	return 0
}

// One orderer becomes four among seven nodes. Each of them stops while it leads, and comes back. Then one orderer remains. No node
// restarts for that, and no transaction is lost.
func TestLargeSeveralOrderers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newTestNetwork(t, 7, func(i int, c *node.Config) {
			if c.Dir = t.TempDir(); i == 0 {
				home(t, c)
			}
		})
		defer w.stop()
		time.Sleep(30 * time.Second)
		key := func(i int) block.PublicKey { return w.configs[i].Key.Public() }
		w.commit(6, w.tx("by one orderer"), time.Minute)
		steps := []chain.Step{{Action: chain.SetOrdererThreshold, Value: 3}}
		for i := 1; i < 4; i++ {
			steps = append(steps, chain.Step{Action: chain.AddOrderer, Key: key(i)})
		}
		w.commit(6, w.change(0, steps...), time.Minute)
		t.Logf("the first block of four orderers took %v", w.commit(6, w.tx("by four orderers"), time.Minute))
		for i := range 4 {
			leader := w.producer()
			w.stopNode(leader)
			w.submit(6, w.tx(fmt.Sprint("without a leader ", i)))
			height := w.nodes[6].Tip().Height
			took := w.waitFor(10*time.Second, "another orderer leads", func() bool { return w.nodes[6].Tip().Height > height })
			t.Logf("node %d has stopped, and the next block took %v", leader, took)
			w.restart(leader, func(*node.Config) {})
			w.commit(leader, w.tx(fmt.Sprint("all are back ", i)), time.Minute)
		}
		for i, nd := range w.nodes {
			if err := nd.Ready(); err != nil {
				t.Errorf("node %d: %v", i, err)
			}
		}
		steps = []chain.Step{{Action: chain.SetOrdererThreshold, Value: 1}}
		for i := range 3 {
			steps = append(steps, chain.Step{Action: chain.RemoveOrderer, Key: key(i)})
		}
		w.commit(6, w.change(1, steps...), time.Minute)
		t.Logf("the first block of one orderer took %v", w.commit(6, w.tx("by one orderer again"), time.Minute))
		if w.producer() != 3 {
			t.Errorf("the last block is by node %d, want 3", w.producer())
		}
	})
}

// raftOrdering names the first nodes as orderers.
func raftOrdering(orderers int) genesis.Ordering {
	var ids []string
	for i := range orderers {
		ids = append(ids, genesis.PeerID(nodeKey(i).Public()))
	}
	return genesis.Ordering{Type: "raft", Orderers: genesis.NewPeerList(ids...)}
}

// newRaftNetwork is newTestNetwork with a genesis that names the first orderers nodes as orderers.
func newRaftNetwork(t *testing.T, nodes, orderers int) *testNetwork {
	t.Helper()
	return newNetworkOrderedBy(t, nodes, raftOrdering(orderers))
}

// newNetworkOrderedBy is newTestNetwork with a genesis that names several orderers.
func newNetworkOrderedBy(t *testing.T, nodes int, o genesis.Ordering) *testNetwork {
	t.Helper()
	return newNetworkConfigured(t, nodes, o, func(int, *node.Config) {})
}

// newNetworkConfigured is newNetworkOrderedBy with changed settings.
func newNetworkConfigured(t *testing.T, nodes int, o genesis.Ordering, change func(i int, c *node.Config)) *testNetwork {
	t.Helper()
	return newNetworkOnLinks(t, nodes, usualLink, o, change)
}

// genesisOrderedBy returns the genesis of an open network.
func genesisOrderedBy(t *testing.T, o genesis.Ordering) *genesis.Genesis {
	t.Helper()
	g, err := genesis.New(genesis.Genesis{
		ChainID: "test", Ordering: o, Admission: genesis.Admission{Type: "open"}, Coding: genesis.ReedSolomon,
		Administrators: genesis.Administrators{Keys: []string{genesis.PeerID(administrator.Public())}, Threshold: 1},
	})
	if err != nil {
		t.Fatal(err)
	}
	return g
}

// newNetworkOnLinks is newNetworkConfigured with another bandwidth.
func newNetworkOnLinks(t *testing.T, nodes, bitsPerSecond int, o genesis.Ordering, change func(i int, c *node.Config)) *testNetwork {
	t.Helper()
	g := genesisOrderedBy(t, o)
	w := newNodesOnLinks(t, nodes, bitsPerSecond, func(i int, c *node.Config) {
		c.Genesis, c.Dir, c.NewChain = g, t.TempDir(), true
		change(i, c)
	})
	w.genesis = g
	for i := range w.configs {
		w.configs[i].NewChain = false
	}
	return w
}

// The leader is cut off while transactions arrive, and comes back later. Another orderer leads, and all transactions are committed
// once.
func TestSoakLeaderIsCutOff(t *testing.T) { cutLeadersOff(t, 3) }

func cutLeadersOff(t *testing.T, times int) {
	synctest.Test(t, func(t *testing.T) {
		w := newRaftNetwork(t, 7, 4)
		defer w.stop()
		w.commit(6, w.tx("the first"), time.Minute)
		var all []*block.Tx
		for range times {
			leader, longest, last := w.producer(), time.Duration(0), time.Now()
			w.disconnect(leader)
			height := w.nodes[6].Tip().Height
			for i := range 100 {
				x := w.tx(fmt.Sprint("payload ", i))
				w.submit(4+i%3, x)
				all = append(all, x)
				time.Sleep(50 * time.Millisecond)
				if h := w.nodes[6].Tip().Height; h != height {
					height, longest, last = h, max(longest, time.Since(last)), time.Now()
				}
			}
			w.partition.Store(nil)
			took := w.waitFor(10*time.Second, "all nodes have committed every transaction", func() bool { return w.committedEverywhere(all) })
			t.Logf("without node %d, the longest time between two blocks was %v; it had all blocks %v after its return", leader, longest, took)
			testkit.AtMost(t, "longest time without a block", longest, 4*time.Second)
		}
	})
}

// A damaged log of an orderer is refused by name. Without the file the orderer comes back by itself, once the others have let it.
func TestLargeDamagedRaftLog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newRaftNetwork(t, 5, 4)
		defer w.stop()
		w.commit(4, w.tx("the first"), time.Minute)
		w.stopNode(1)
		path := filepath.Join(w.configs[1].Dir, "orderer.wal")
		log, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		log[len(log)/2] ^= 1
		if err := os.WriteFile(path, log, 0o600); err != nil {
			t.Fatal(err)
		}
		w.configs[1].Registry = prometheus.NewRegistry()
		if nd, err := node.New(w.configs[1]); err == nil {
			nd.Close()
			t.Fatal("the node starts with a damaged log")
		} else if !strings.Contains(err.Error(), path) || !strings.Contains(err.Error(), "damaged") {
			t.Errorf("the error does not name the log: %v", err)
		}
		if _, err := node.Verify(w.configs[1], nil); err == nil || !strings.Contains(err.Error(), path) {
			t.Errorf("Verify says %v", err)
		}
		if err := os.Remove(path); err != nil {
			t.Fatal(err)
		}
		w.restart(1, func(*node.Config) {})
		w.commit(4, w.tx("without the orderer"), time.Minute)
		took := w.waitFor(5*time.Minute, "the orderer takes part again", func() bool { return w.nodes[1].Ready() == nil })
		t.Logf("the orderer takes part again after %v", took)
		w.stopNode(2) // now its signature is needed
		w.submit(4, w.tx("with the orderer"))
		height := w.nodes[4].Tip().Height
		w.waitFor(time.Minute, "the orderer signs", func() bool { return w.nodes[4].Tip().Height > height })
		w.restart(2, func(*node.Config) {})
	})
}

// Two of four orderers start without their ledgers after a change of the rules. Their logs are whole, so that they take part again
// without a renewal.
func TestLargeOrderersWithoutLedgers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newRaftNetwork(t, 4, 4)
		defer w.stop()
		w.commit(0, w.tx("in the first set"), time.Minute)
		w.commit(0, w.change(0, chain.Step{Action: chain.SetMaxBlockTxs, Value: 5000}), time.Minute)
		w.commit(0, w.tx("in the second set"), time.Minute)
		for i := 2; i < 4; i++ {
			w.stopNode(i)
			if err := os.RemoveAll(filepath.Join(w.configs[i].Dir, "ledger")); err != nil {
				t.Fatal(err)
			}
		}
		for i := 2; i < 4; i++ {
			w.restart(i, func(c *node.Config) { c.NewChain = false })
		}
		w.commit(0, w.tx("afterwards"), time.Minute)
		for i, nd := range w.nodes {
			if s := nd.ReplicaStatus(); s.Life != 0 || s.Halted != "" {
				t.Errorf("node %d has taken itself for an old copy: %+v", i, s)
			}
		}
	})
}

// Two members are down while a block makes them orderers. They know that they have signed nothing, and take part without a renewal,
// for which the others would be too few.
func TestLargeNewOrderersStartAfterTheirBlock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newRaftNetwork(t, 4, 2)
		defer w.stop()
		r := &rules{testNetwork: w}
		w.waitFor(time.Minute, "the orderers have a leader", func() bool { return w.nodes[0].ReplicaStatus().Term > 0 })
		r.grow(0, 1, 2, 3)
		time.Sleep(15 * time.Second) // longer than the startup quorum takes
		steps := []chain.Step{{Action: chain.SetOrdererThreshold, Value: 3}}
		for i := 2; i < 4; i++ {
			w.stopNode(i)
			steps = append(steps, chain.Step{Action: chain.AddOrderer, Key: nodeKey(i).Public()})
		}
		r.change([]int{0, 1}, steps...)
		for i := 2; i < 4; i++ {
			w.restart(i, func(c *node.Config) { c.NewChain = false })
		}
		w.commit(0, w.tx("by four orderers"), time.Minute)
	})
}
