package node_test

import (
	"testing"
	"testing/synctest"
	"time"

	"grapevine/block"
	"grapevine/chain"
	"grapevine/ledger"
	"grapevine/node"
	"grapevine/ordering"
)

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
