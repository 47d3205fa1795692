package dissemination

import (
	"slices"
	"testing"
	"time"

	"grapevine/block"
	"grapevine/block/sig"
	"grapevine/dissemination/message"
	"grapevine/mempool"
)

// A faulty relay delivers a sender's transactions to the orderer behind its own flood. In whichever order it does so, the origin's retries
// over an honest relay must get them out of the flood's share.
func TestLargeReversedTxsLeaveTheShareOfAFlood(t *testing.T) {
	for name, reverses := range map[string]bool{"in order": false, "reversed": true} {
		t.Run(name, func(t *testing.T) {
			runCluster(t, 5000, func(c *cluster) {
				var log commitLog
				orderer, origin, relay, faulty := c.routeThroughFlooder(&log)
				var list []*block.Tx
				for i := range 3 {
					tx := sig.NewKey([32]byte{8}).SignTx(c.genesis.ID(), block.TxFields{Nonce: uint64(i), Expiry: 400, Payload: make([]byte, 17_000)})
					list = append(list, tx)
				}
				verdicts, err := (&Intake{Ledger: origin.ledger, Pool: origin.pool, Driver: origin.driver}).Submit(c.ctx, list)
				if err != nil || slices.ContainsFunc(verdicts, func(v mempool.Verdict) bool { return v.Status != mempool.Accepted }) {
					t.Fatal(verdicts, err)
				}
				time.Sleep(3 * linkDelay) // virtual; the faulty relay has the transactions
				copies := slices.Clone(list)
				if reverses {
					slices.Reverse(copies)
				}
				faulty.send(orderer, &message.Txs{Txs: copies, Pushed: true})
				time.Sleep(time.Second) // virtual; then the origin gossips
				for _, tx := range list {
					gossipAlong(tx, origin, relay, orderer)
				}
				var took time.Duration
				for i, tx := range list {
					if took += log.await(orderer, tx); log.index(tx) < 0 {
						t.Errorf("acknowledged transaction %d has expired after %v, although its origin has an honest route", i, took)
					}
				}
				t.Logf("the transactions have waited %v", took)
			})
		})
	}
}
