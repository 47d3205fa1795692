package node_test

import (
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/block"
	"grapevine/internal/test/testkit"
	"grapevine/node"
)

// A member acknowledges a transaction while it is cut off. Its ledger is then set aside, as by peer ledger reset, and it starts
// before its network is back. No limit has ever changed. The time-outs of a start end in any order, so it starts several times.
func TestLargeEmptyLedgerDropsNoAcknowledgedTransaction(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const member = 2
		w := newNetworkOnDisk(t, 3)
		defer w.stop()
		for range 5 {
			w.commit(1, w.tx("early"), time.Minute)
		}
		time.Sleep(15 * time.Second) // virtual

		w.disconnect(member)
		state := w.nodes[member].Ledger().State()
		fields := block.TxFields{Nonce: 99, Expiry: state.Tip.Height + state.Rules().Limits.MaxLifetime, Payload: []byte("acknowledged")}
		acknowledged := []*block.Tx{w.sender.SignTx(w.genesis.ID(), fields)}
		w.submit(member, acknowledged...)

		w.stopNode(member)
		testkit.NoError(t, os.RemoveAll(filepath.Join(w.configs[member].Dir, "ledger")))
		for start := range 4 {
			if start > 0 {
				w.stopNode(member)
			}
			w.restart(member, func(*node.Config) {})
			w.registries[member] = w.configs[member].Registry
			time.Sleep(untilNoticed) // virtual
			if w.series(member)["grapevine_pool_txs"] != 1 {
				t.Fatalf("the transaction has left the pool after start %d", start+1)
			}
		}

		w.partition.Store(nil)
		w.waitFor(2*time.Minute, "the transaction is committed", func() bool { return w.committedEverywhere(acknowledged) })
	})
}
