package node_test

import (
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/block"
	"grapevine/block/sig"
	"grapevine/chain"
	"grapevine/genesis"
	"grapevine/internal/api/cause"
	"grapevine/internal/ordering/gas"
	"grapevine/internal/test/testapp"
	"grapevine/internal/text/refusal"
	"grapevine/node"
)

const blockGas = 1000

var limitGas = chain.Step{Action: chain.SetMaxBlockGas, Value: blockGas}

// txsWithGas returns new transactions of a sender, each with a gas limit.
func (w *testNetwork) txsWithGas(sender sig.Key, count int, limit uint64) (txs []*block.Tx) {
	for range count {
		txs = append(txs, w.nodes[len(w.nodes)-1].NewTx(sender, testapp.WithGas(limit)))
	}
	return txs
}

// wantInOrderWithinGas waits for transactions, which must be all payloads of the chain, and checks their blocks.
func (w *testNetwork) wantInOrderWithinGas(txs []*block.Tx) {
	w.t.Helper()
	w.waitFor(2*time.Minute, "all are committed", func() bool { return w.committedEverywhere(txs) })

	next := 0
	for height := uint64(1); height <= w.nodes[0].Tip().Height; height++ {
		var sum uint64
		for _, tx := range w.blockAt(height).Txs {
			if tx.Kind != block.KindPayload {
				continue
			}
			if tx.ID() != txs[next].ID() {
				index := slices.IndexFunc(txs, func(x *block.Tx) bool { return x.ID() == tx.ID() })
				w.t.Fatalf("block %d has transaction %d before %d", height, index, next)
			}
			next++
			sum += gas.Limit(tx)
		}
		if sum > blockGas {
			w.t.Errorf("block %d has %d gas, want at most %d", height, sum, blockGas)
		}
	}
}

func TestLargeBlocksRespectGas(t *testing.T) {
	withEachOrdering(t, func(t *testing.T, o genesis.Ordering) {
		w := newNetworkOrderedBy(t, 5, o)
		defer w.stop()
		w.commit(4, w.change(0, limitGas), time.Minute)

		verdicts, err := w.nodes[4].Submit(t.Context(), w.txsWithGas(w.sender, 1, blockGas+1))
		if err != nil {
			t.Fatal(err)
		}
		reason := verdicts[0].Err
		if cause.Code(block.KindPayload, reason) != refusal.TooLarge || !strings.Contains(reason.Error(), "max_block_gas is 1000") {
			t.Errorf("a transaction that fits no block gets %v", verdicts[0])
		}

		var txs []*block.Tx
		for _, limit := range []uint64{300, blockGas, 1, 70} {
			txs = append(txs, w.txsWithGas(w.sender, 10, limit)...)
		}
		w.submit(4, txs...)
		w.wantInOrderWithinGas(txs)
	})
}

func TestLargeGasAndOrderHoldAcrossLeaders(t *testing.T) {
	synctest.Test(t, func(t *testing.T) { replaceLeadersUnderABacklog(t, limitGas) })
}

// replaceLeadersUnderABacklog restarts three leaders in turn, while one sender submits more than blocks can take.
func replaceLeadersUnderABacklog(t *testing.T, rules ...chain.Step) {
	w := newBFTNetwork(t, 5, 4)
	defer w.stop()
	w.commit(4, w.change(0, rules...), time.Minute)

	var all []*block.Tx
	load := func() {
		for range 30 {
			txs := w.txsWithGas(w.sender, 4, blockGas/40)
			w.submit(4, txs...)
			all = append(all, txs...)
			time.Sleep(100 * time.Millisecond) // virtual
		}
	}
	for range 3 {
		leader := w.producer()
		w.disconnect(leader)
		w.stopNode(leader)
		load()

		w.partition.Store(nil)
		w.restart(leader, func(*node.Config) {})
		load()
	}
	w.wantInOrderWithinGas(all)
}

func TestLargeLeaderIsNotReplacedForRespectingGas(t *testing.T) {
	synctest.Test(t, func(t *testing.T) { keepLeaderUnderABacklog(t, 10, limitGas) })
}

// keepLeaderUnderABacklog gives each orderer transactions of its own, which need a number of blocks.
func keepLeaderUnderABacklog(t *testing.T, blocks int, rules ...chain.Step) {
	w := newBFTNetwork(t, 4, 4)
	defer w.stop()
	w.commit(0, w.change(0, rules...), time.Minute)
	before := w.leaderChanges(0)

	for _, perBlock := range []int{1, 10} {
		var all []*block.Tx
		for i := range w.nodes {
			txs := w.txsWithGas(sig.NewKey([32]byte{7, byte(i)}), blocks*perBlock, uint64(blockGas/perBlock))
			w.submit(i, txs...)
			all = append(all, txs...)
		}
		w.waitFor(time.Minute, "all are committed", func() bool { return w.committedEverywhere(all) })
	}
	if changes := w.leaderChanges(0) - before; changes > 0 {
		t.Errorf("the leader has changed %d times", changes)
	}
}
