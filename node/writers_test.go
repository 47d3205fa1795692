package node_test

import (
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
	"grapevine/internal/text/refusal"
	"grapevine/ledger"
	"grapevine/mempool"
	"grapevine/node"
)

// writerRemoval is a network in which the administrator removes one of two busy writers.
type writerRemoval struct {
	nodes    int
	writers  int           // length of the list
	rate     int           // transactions per second, half of them from each busy writer
	duration time.Duration // of the load; the removal is in its middle
}

func TestLargeWriterIsRemovedUnderLoad(t *testing.T) {
	writerRemoval{nodes: 5, writers: 2, rate: 100, duration: 600 * time.Millisecond}.runWithEachOrdering(t)
}

func TestSoakWriterIsRemovedUnderLoad(t *testing.T) {
	writerRemoval{nodes: 20, writers: genesis.MaxWriters, rate: 500, duration: 6 * time.Second}.runWithEachOrdering(t)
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
