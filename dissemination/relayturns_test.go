package dissemination

import (
	"sync/atomic"
	"testing"
	"time"

	"grapevine/block"
	"grapevine/dissemination/message"
	"grapevine/mempool"
)

// An origin and a faulty member are behind the same honest relay. The member keeps both its windows there full, each transaction with a fresh
// key, and has an older backlog in the common source. The origin's one sender needs a fifteenth of the chain.
func TestSoakFreshKeysInAWindowDoNotTakeARelaysTurns(t *testing.T) {
	for name, freshKeys := range map[string]bool{"one key": false, "fresh keys": true} {
		t.Run(name, func(t *testing.T) {
			runCluster(t, 100_000, func(c *cluster) {
				const count, expiry = 200, 600 // blocks with room for 3,000 transactions
				var burst []*block.Tx
				for i := range count {
					burst = append(burst, c.tx(1, i, expiry))
				}
				var committed atomic.Int64
				freed := make(chan *block.Tx, 10_000)
				orderer := c.addOrderer(5, func(b *block.Block) {
					for _, tx := range b.Txs {
						if tx.Sender == burst[0].Sender {
							committed.Add(1)
						} else if tx.Expiry != 9000 {
							time.AfterFunc(2*linkDelay, func() { freed <- tx }) // the member has seen the block
						}
					}
				})
				relay, origin, faulty := c.add("relay"), c.add("origin"), c.addFaulty("faulty")
				for _, m := range []*member{orderer, relay, origin} {
					m.driver.SetMembers(1000, nil)
				}
				c.connect(relay, orderer, origin, faulty)
				time.Sleep(2 * time.Second) // virtual
				nonce, to := 0, message.ShortPeerID(orderer.id)
				ways := map[uint64][]uint64{9000: {0, to}, 9001: {to}, 9002: {1, to}} // by expiry: excess, plain and retries
				send := func(expiry uint64, count int) {
					m := &message.Txs{Pushed: true, Orderers: ways[expiry]}
					for range count {
						sender := 2
						if nonce++; expiry != 9000 && freshKeys {
							sender = 10 + nonce
						} else if expiry != 9000 {
							sender = 3
						}
						m.Txs = append(m.Txs, c.tx(sender, nonce, expiry))
					}
					faulty.send(relay, m)
				}
				send(9001, 64)
				send(9002, 64)
				for range 20 {
					send(9000, 100)
				}
				c.every(50*time.Millisecond, func() {
					for len(freed) > 0 {
						send((<-freed).Expiry, 1)
					}
				})
				time.Sleep(time.Second) // virtual
				verdicts, err := (&Intake{Ledger: origin.ledger, Pool: origin.pool, Driver: origin.driver}).Submit(c.ctx, burst)
				if err != nil || verdicts[count-1].Status != mempool.Accepted {
					t.Fatal(err, verdicts[count-1])
				}
				for committed.Load() < count && orderer.ledger.Tip().Height <= expiry {
					time.Sleep(time.Second) // virtual
				}
				t.Logf("height %d: %d are committed", orderer.ledger.Tip().Height, committed.Load())
				if n := committed.Load(); n < count {
					t.Errorf("%d of %d acknowledged transactions have expired", count-n, count)
				}
			})
		})
	}
}
