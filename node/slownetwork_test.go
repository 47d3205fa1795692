package node_test

import (
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/block"
	"grapevine/internal/files/diskwatch"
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
				if blocks*100 < possible*80 || blocks > possible+1 {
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

// killLeader cuts the leader off without a hand-over, and requires that the next transaction is committed within 1.5 s.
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
				for k := i; k < len(txs) && time.Since(begin) < 90*time.Second; {
					if v, err := n.Submit(t.Context(), txs[k:k+1]); err == nil && v[0].Err == nil {
						k += len(w.nodes)
					} else {
						time.Sleep(100 * time.Millisecond) // the node is busy
					}
				}
			})
		}
		defer clients.Wait()
		took := w.waitFor(90*time.Second, "a quorum has all transactions in its ledgers", func() bool {
			time.Sleep(time.Second)
			complete := slices.DeleteFunc(slices.Clone(w.nodes), func(n *node.Node) bool { return committedTxs(t, n) <= len(txs) })
			return len(complete) >= 3
		})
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
