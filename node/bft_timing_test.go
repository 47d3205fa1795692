package node_test

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/block"
	"grapevine/genesis"
	"grapevine/internal/files/diskwatch"
	"grapevine/internal/test/testkit"
	"grapevine/node"
)

// With default settings the orderers learn how long their disks take, and then make nearly all blocks that three writes for each allow. When
// the disks are quick again, so is the replacement of a leader.
func TestSoakBFTLearnsSlowDisks(t *testing.T) {
	for _, write := range []time.Duration{600 * time.Millisecond, 1100 * time.Millisecond} {
		t.Run(write.String(), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newBFTNetwork(t, 4, 4)
				defer w.stop()
				w.commit(0, w.tx("the first"), time.Minute)
				slow := func(path string) {
					if strings.HasSuffix(path, "orderer.wal") {
						time.Sleep(write / 2) // a write has two watched steps
					}
				}
				diskwatch.Hook.Store(&slow)
				defer diskwatch.Hook.Store(nil)
				load := func(d time.Duration) (blocks int) {
					from := w.nodes[0].Tip().Height
					for end := time.Now().Add(d); time.Now().Before(end); time.Sleep(500 * time.Millisecond) {
						w.submit(int(w.nonce%4), w.tx("load"))
					}
					return int(w.nodes[0].Tip().Height - from)
				}
				load(time.Minute)
				blocks, possible := load(time.Minute), int(time.Minute/(3*write))
				t.Logf("%d of %d possible blocks; the changes are %v", blocks, possible, w.nodes[0].ReplicaStatus().BFT.Changes)
				testkit.AtLeast(t, "share of the possible blocks", float64(blocks)/float64(possible), 0.8)
				if blocks == 0 || blocks > possible+1 {
					t.Errorf("the second minute has %d blocks, and %d are possible", blocks, possible)
				}
				diskwatch.Hook.Store(nil)
				load(8 * time.Second)
				w.killLeader()
			})
		})
	}
}

// Dead leaders teach the orderers no longer time-out.
func TestLargeBFTReplacesKilledLeadersQuickly(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newBFTNetwork(t, 4, 4)
		defer w.stop()
		for range 3 {
			w.awaitReady() // an orderer that ends its start after the first block is absent until its marker is committed
			w.commit(0, w.tx("with all orderers"), time.Minute)
			w.killLeader()
		}
	})
}

// killLeader cuts the leader off without a hand-over, and waits until the next transaction is committed.
func (w *testNetwork) killLeader() {
	w.t.Helper()
	leader := w.producer()
	w.disconnect(leader)
	defer w.partition.Store(nil)
	other := w.nodes[(leader+1)%4]
	height := other.Tip().Height
	w.submit((leader+1)%4, w.tx("without the leader"))
	took := w.waitFor(1500*time.Millisecond, "another leader has made a block", func() bool { return other.Tip().Height > height })
	w.t.Logf("the leader is replaced after %v", took)
}

// The links need about 40 s for the transactions, which is many times the first time-out.
//
// A run takes longer if an orderer falls behind, since it stays behind while the links are full. Each round then needs all three
// others, and fails if the leader sends a whole block because it doubts their pools. Such failures double the time-out to 8 or
// 16 s, and each turn of the lagging orderer as the leader costs a whole one.
func TestSoakBFTOnSlowLinks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o, _ := bftOrderers()
		w := newNetworkOnLinks(t, 4, 1_000_000, o, func(int, *node.Config) {})
		defer w.stop()
		w.commit(0, w.tx("the first"), time.Minute)
		begin, txs := time.Now(), make([]*block.Tx, 259)
		for i := range txs {
			txs[i] = w.tx(strings.Repeat("x", 17_000))
		}
		var clients sync.WaitGroup
		for i, n := range w.nodes {
			clients.Go(func() {
				for k := i; k < len(txs) && time.Since(begin) < testkit.LongDeadline; {
					if v, err := n.Submit(t.Context(), txs[k:k+1]); err == nil && v[0].Err == nil {
						k += len(w.nodes)
					} else {
						time.Sleep(100 * time.Millisecond) // the node is busy
					}
				}
			})
		}
		defer clients.Wait()
		took := testkit.Wait(t, "a quorum has all transactions in its ledgers", func() bool {
			time.Sleep(time.Second)
			complete := slices.DeleteFunc(slices.Clone(w.nodes), func(n *node.Node) bool { return committedTxs(t, n) <= len(txs) })
			return len(complete) >= 3
		})

		// The goal of 50 s is not met: see the known limits in docs/benchmarks.md.
		testkit.AtMost(t, "time of the burst", took, 300*time.Second)
		testkit.MedianAtMost(t, "time of the burst", took, 210*time.Second)

		// An orderer whose connections get less than their share of the links falls behind, and then fetches whole blocks too.
		w.waitFor(10*time.Minute, "all ledgers have them", func() bool { time.Sleep(time.Second); return w.committedEverywhere(txs) })
		t.Logf("committed after %v, and everywhere after %v", took.Round(time.Second), time.Since(begin).Round(time.Second))
	})
}

// committedTxs returns the number of transactions in a node's ledger.
func committedTxs(t *testing.T, n *node.Node) (count int) {
	for height := range n.Tip().Height {
		b, err := n.Block(height + 1)
		if err != nil {
			t.Fatal(err)
		}
		count += len(b.Txs)
	}
	return count
}

// withSlowDisks runs a test on four correct orderers with the default settings.
func withSlowDisks(t *testing.T, votes, ledger time.Duration, test func(*testing.T, *steadyLoad)) {
	synctest.Test(t, func(t *testing.T) {
		o, order := bftOrderers()
		w := newNetworkConfigured(t, 4, o, func(int, *node.Config) {})
		defer w.stop()
		w.awaitReady()
		time.Sleep(10 * time.Second) // virtual
		w.commit(0, w.tx("the first"), time.Minute)

		defer slowWrites(votes, ledger)()
		test(t, w.loadAt(order[3]))
	})
}

// A write to a vote log takes 250 ms, so that a block of any size takes 0.8 s. The links carry ten times the load of 600 kB/s.
func TestSoakBFTKeepsItsBlockSizeOnSlowDisks(t *testing.T) {
	withSlowDisks(t, 250*time.Millisecond, 0, func(t *testing.T, l *steadyLoad) {
		l.run(10*time.Second, 100*time.Millisecond, 60_000)
		r := l.run(10*time.Second, 100*time.Millisecond, 60_000)
		t.Logf("%d kB/s in blocks of %d kB; the median delay is %v", r.bytes/10_000, r.bytes/1000/max(r.blocks, 1), r.median)
		testkit.AtLeast(t, "committed kB/s", r.bytes/10_000, 500)
	})
}

// The ledgers are slow, and the vote logs are not. After a minute the time-out must have adapted.
func TestSoakBFTLearnsSlowLedgers(t *testing.T) {
	withSlowDisks(t, 0, time.Second, func(t *testing.T, l *steadyLoad) {
		l.run(time.Minute, 250*time.Millisecond, 100)
		before := l.w.leaderChanges(l.at)
		r := l.run(30*time.Second, 250*time.Millisecond, 100)
		changes := l.w.leaderChanges(l.at) - before
		t.Logf("%d changes of the leader in %d blocks", changes, r.blocks)
		testkit.AtMost(t, "correct leaders that are replaced", changes, 1)
	})
}

// latencies returns how long blocks of 1 MiB take from the leader's pool until all of 8 nodes have them, with 50 ms one way. If the
// transactions are warm, all pools have had them for a second.
func latencies(t *testing.T, orderers int, warm bool) (all []time.Duration) {
	synctest.Test(t, func(t *testing.T) {
		o := genesis.Ordering{Type: "solo", Orderer: genesis.PeerID(nodeKey(0).Public())}
		if orderers > 1 {
			o = raftOrdering(orderers)
		}
		g, err := genesis.New(genesis.Genesis{
			ChainID: "test", Ordering: o, Admission: genesis.Admission{Type: "open"}, Coding: genesis.ReedSolomon,
			Administrators: genesis.Administrators{Keys: []string{genesis.PeerID(administrator.Public())}, Threshold: 1},
		})
		if err != nil {
			t.Fatal(err)
		}
		w := newTestNetwork(t, 8, func(_ int, c *node.Config) { c.Genesis, c.Dir, c.NewChain = g, t.TempDir(), true })
		defer w.stop()
		w.genesis = g
		w.latency.Store(int64(50 * time.Millisecond))
		w.commit(7, w.tx("the first"), time.Minute)
		time.Sleep(10 * time.Second)
		for round := range 3 {
			var txs []*block.Tx
			for i := range 16 {
				txs = append(txs, w.tx(fmt.Sprintf("%0*d", 62<<10, 100*round+i)))
			}
			leader := w.nodes[w.producer()]
			if warm {
				for _, nd := range w.nodes {
					if nd != leader {
						nd.Offer(time.Now(), txs)
					}
				}
				time.Sleep(time.Second)
			}
			leader.Offer(time.Now(), txs)
			all = append(all, w.waitFor(time.Minute, "all nodes have the block", func() bool { return w.committedEverywhere(txs) }))
			time.Sleep(time.Second)
		}
	})
	slices.Sort(all)
	return all
}

// With four orderers a block takes at most two round trips between them longer than with one. Warm blocks are only tried if GRAPEVINE_SOAK
// is set, since testnet/packets always tries both.
func TestSoakLatencyOfSeveralOrderers(t *testing.T) {
	cases := map[string]bool{"cold": false}
	if os.Getenv("GRAPEVINE_SOAK") != "" {
		cases["warm"] = true
	}
	for name, warm := range cases {
		solo, several := latencies(t, 1, warm), latencies(t, 4, warm)
		t.Logf("1 MiB %s: median %v with one orderer, %v with four; all: %v and %v", name, solo[1], several[1], solo, several)
		const scatter = 50 * time.Millisecond // of the time until a body has arrived
		testkit.AtMost(t, "extra time of four orderers, "+name, several[1]-solo[1], 2*100*time.Millisecond+scatter)
	}
}

// sealDelays returns how many one-way delays of 50 ms a small block of four orderers takes from its proposal until the first and the last
// of five nodes have it with its seal. Both are the most of three blocks.
func sealDelays(t *testing.T, protocol string) (first, last int) {
	const delay = 50 * time.Millisecond
	synctest.Test(t, func(t *testing.T) {
		o := raftOrdering(4)
		o.Type = protocol
		g, err := genesis.New(genesis.Genesis{
			ChainID: "test", Ordering: o, Admission: genesis.Admission{Type: "open"},
			Administrators: genesis.Administrators{Keys: []string{genesis.PeerID(administrator.Public())}, Threshold: 1},
		})
		if err != nil {
			t.Fatal(err)
		}
		var mu sync.Mutex
		took := map[uint64][]time.Duration{}
		w := newTestNetwork(t, 5, func(_ int, c *node.Config) {
			c.Genesis, c.NewChain = g, true
			c.OnBlock = func(_ context.Context, b *block.Block) error {
				mu.Lock()
				defer mu.Unlock()
				took[b.Height] = append(took[b.Height], time.Since(b.Time()))
				return nil
			}
		})
		w.genesis = g
		w.latency.Store(int64(delay))
		for i := range 4 {
			w.commit(4, w.tx(fmt.Sprint("payload ", i)), time.Minute)
			time.Sleep(time.Second)
		}
		w.stop()
		delete(took, 1) // it may follow an election
		for _, all := range took {
			first, last = max(first, int(slices.Min(all).Round(delay)/delay)), max(last, int(slices.Max(all).Round(delay)/delay))
		}
	})
	return first, last
}

// BFT takes no more one-way delays from a proposal to its seal than Raft.
func TestLargeBFTSealsAsSoonAsRaft(t *testing.T) {
	bftFirst, bftLast := sealDelays(t, "bft")
	raftFirst, raftLast := sealDelays(t, "raft")
	t.Logf("one-way delays until the first and the last node have the sealed block: BFT %d and %d, Raft %d and %d", bftFirst, bftLast, raftFirst, raftLast)
	if bftFirst == 0 {
		t.Error("BFT was not measured")
	}
	testkit.AtMost(t, "delays to the first node, over those of Raft", float64(bftFirst)/float64(raftFirst), 1)
	testkit.AtMost(t, "delays to the last node, over those of Raft", float64(bftLast)/float64(raftLast), 1)
}
