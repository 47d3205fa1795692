package node_test

import (
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/block"
	"grapevine/chain"
	"grapevine/internal/files/homefile"
	"grapevine/internal/test/testkit"
	"grapevine/node"
)

// A peer acknowledges a payload and the second change of the rules while the orderer is down. Then it fetches its ledger again.
func TestLargeAcknowledgedChangeOutlastsTheLedger(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newNetworkOnDisk(t, 2)
		defer w.stop()
		w.commit(1, w.change(0, chain.Step{Action: chain.SetMaxBlockTxs, Value: 500}), time.Minute)
		w.stopNode(0)
		txs := []*block.Tx{w.tx("payload"), w.change(1, chain.Step{Action: chain.SetMaxBlockTxs, Value: 600})}
		w.submit(1, txs...)
		w.stopNode(1)
		testkit.NoError(t, os.RemoveAll(filepath.Join(w.configs[1].Dir, homefile.Ledger)))
		w.restart(0, func(*node.Config) {})
		w.restart(1, func(*node.Config) {})
		w.waitFor(time.Minute, "both are committed", func() bool { return w.committedEverywhere(txs) })
	})
}

// A peer acknowledges a payload, and fetches its ledger again from a neighbour that lacks the block which has added the writer. The orderer
// returns later.
func TestLargeAcknowledgedPayloadOutlastsAStaleNeighbour(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newNetworkOnDisk(t, 3)
		defer w.stop()
		w.commit(1, w.change(0, chain.Step{Action: chain.SetWriteAccess, Value: chain.WriteListed}), time.Minute)
		w.stopNode(2)
		w.commitAt(1, w.change(1, chain.Step{Action: chain.AddWriter, Key: w.sender.Public()}))
		w.stopNode(0)
		w.stopNode(1)
		testkit.NoError(t, os.RemoveAll(filepath.Join(w.configs[1].Dir, homefile.Ledger)))
		w.restart(1, func(*node.Config) {})
		time.Sleep(time.Second) // virtual
		tx := w.tx("payload")
		w.submit(1, tx)
		w.restart(2, func(*node.Config) {})
		time.Sleep(time.Minute) // virtual
		w.restart(0, func(*node.Config) {})
		w.waitFor(time.Minute, "the payload is committed", func() bool { return w.committedEverywhere([]*block.Tx{tx}) })
	})
}
