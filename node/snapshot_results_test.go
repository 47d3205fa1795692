package node_test

import (
	"testing"
	"time"

	"grapevine/block"
	"grapevine/ledger"
	"grapevine/node"
)

func TestLargeLedgerResetKeepsAStateWhoseNextBlockTheOthersHave(t *testing.T) {
	withSnapshots(t, stateOptions{peers: 3, lifetime: 20}, func(t *testing.T, w *stateNetwork) {
		w.certifiedPeriod()
		w.awaitEqualStates()
		w.down(2)
		missed := w.include(0, w.sender.SignTx(w.genesis.ID(), block.TxFields{Expiry: 15, Payload: []byte("missed")}))
		w.grow(150)
		w.certifiedPeriod()

		w.up(2, func(c *node.Config) { c.Memory = ledger.NewMemory() })
		w.wantRestores(2, 0)
		w.wantProof(2, missed)
	})
}

// Only this peer has snapshots on, so none can replace its state. It returns while the only peer with its next block is down.
func TestLargePeerKeepsItsLedgerWhileNoSnapshotIsCertified(t *testing.T) {
	withSnapshots(t, stateOptions{peers: 3, keep: 1, lifetime: 20}, func(t *testing.T, w *stateNetwork) {
		const orderer, archive, absent = 0, 1, 2
		w.reconfigure(orderer, func(c *node.Config) { c.SnapshotInterval, w.apps[orderer].Volatile = 0, false })
		w.reconfigure(archive, func(c *node.Config) { c.SnapshotInterval, c.Keep.Blocks = 0, 0 })
		w.awaitEqualStates()
		w.down(absent)
		tip := w.grow(150)
		w.waitFor(time.Minute, "the orderer prunes", func() bool { return w.base(orderer) == tip })
		w.down(archive)

		w.up(absent, asBefore)
		for range 30 {
			w.grow(1)
			time.Sleep(time.Second)
		}
		if base := w.base(absent); base > 1 {
			t.Errorf("the peer has discarded its blocks below %d without any snapshot", base)
		}
	})
}
