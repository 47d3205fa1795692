package node_test

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/block"
	"grapevine/node"
)

// Transactions that were submitted while the orderer was unavailable reach it at the speed of its links after its
// return, and not only one megabyte per exchange.
func TestLargePoolsReconcileQuicklyAfterOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newTestNetwork(t, 3, nil)
		defer w.stop()
		w.stopNode(0)
		var txs []*block.Tx
		payload := strings.Repeat("x", 60_000)
		for range 120 {
			txs = append(txs, w.tx(payload))
			w.submit(1, txs[len(txs)-1])
		}
		time.Sleep(20 * time.Second) // until all other nodes have the transactions
		w.restart(0, func(*node.Config) {})
		w.waitFor(time.Minute, "the orderer has a neighbour", func() bool { return len(w.nodes[0].Neighbours()) > 0 })
		took := w.waitFor(2*time.Minute, "all nodes have committed all transactions", func() bool { return w.committedEverywhere(txs) })
		if t.Logf("committing 7 MiB took %v", took); took > 3500*time.Millisecond {
			t.Errorf("committing 7 MiB took %v", took)
		}
	})
}
