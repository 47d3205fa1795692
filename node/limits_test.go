package node_test

import (
	"testing"
	"testing/synctest"
	"time"

	"grapevine/block"
	"grapevine/chain"
)

// A transaction that is pending while max_lifetime is lowered does not keep later ones out of blocks.
func TestSafetyLowerLimitStopsTheCutter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newTestNetwork(t, 3, nil)
		defer w.stop()
		w.commit(1, w.tx("the first"), time.Minute)
		w.submit(1, w.tx("pending during the change"))
		w.submit(1, w.change(0, chain.Step{Action: chain.SetMaxLifetime, Value: 100}))
		time.Sleep(10 * time.Second)
		height := w.nodes[1].Tip().Height
		w.commit(1, w.sender.SignTx(w.genesis.ID(), block.TxFields{Nonce: 1 << 20, Expiry: height + 50}), time.Second)
	})
}
