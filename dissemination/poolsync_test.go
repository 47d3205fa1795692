package dissemination

import (
	"math"
	"slices"
	"testing"
	"time"

	"grapevine/block"
	"grapevine/dissemination/message"
	"grapevine/mempool"
)

// A client submits a transaction while the only orderer restarts. Afterwards one member without any special key tries to keep the
// orderer's requests for missing transactions to itself: it offers a hash, answers just in time with a transaction of its own, and offers the next hash.
func TestMemberKeepsNoTransactionFromTheOrderer(t *testing.T) {
	for _, isAttacked := range []bool{false, true} {
		runCluster(t, 0, func(c *cluster) {
			a, b, faulty := c.add("a"), c.add("b"), c.addFaulty("faulty")
			c.connect(a, b)
			tx := c.tx(0, 0, 100)
			if v := a.submit(tx); v.Status != mempool.Accepted {
				t.Fatal(v)
			}
			time.Sleep(5 * time.Second) // virtual
			started, committed := time.Now(), make(chan time.Duration, 1)
			orderer := c.addOrderer(100, func(b *block.Block) {
				if slices.ContainsFunc(b.Txs, func(x *block.Tx) bool { return x.ID() == tx.ID() }) {
					committed <- time.Since(started)
				}
			})
			c.connect(orderer, faulty)
			offer, nonce := &message.Inventory{High: math.MaxUint64, Hashes: []uint64{1}}, 0
			if isAttacked {
				faulty.send(orderer, offer)
				c.every(1900*time.Millisecond, func() {
					nonce++
					faulty.send(orderer, &message.Txs{Txs: []*block.Tx{c.tx(1, nonce, 1000)}})
					faulty.send(orderer, &message.Txs{})
					faulty.send(orderer, offer)
				})
			}
			c.connect(orderer, b) // not its origin, so that only reconciliation brings it
			select {
			case took := <-committed:
				t.Logf("attacked %v: committed %v after the orderer's start", isAttacked, took)
			case <-time.After(4 * time.Minute): // virtual
				t.Errorf("attacked %v: the acknowledged transaction is in no block after 4 min; the chain is at height %d, its expiry is %d, and its peer still has it: %v",
					isAttacked, a.ledger.Tip().Height, tx.Expiry, a.pool.Has(tx.ID()))
			}
		})
	}
}

// In a network that is no full mesh, a client keeps submitting while the orderer starts. Routing and reconciliation race each other.
func TestRoutedTxsKeepTheirOrderWhenTheOrdererStarts(t *testing.T) {
	runCluster(t, 0, func(c *cluster) {
		origin, relay, committed := c.add("origin"), c.add("relay"), make(chan uint64, 200)
		c.connect(origin, relay)
		for i := range cap(committed) {
			if i == cap(committed)/2 {
				orderer := c.addOrderer(100, func(b *block.Block) {
					for _, tx := range b.Txs {
						committed <- tx.Nonce
					}
				})
				orderer.driver.SetMembers(1000, nil)
				c.connect(orderer, relay)
			}
			origin.driver.SetMembers(1000, nil)
			relay.driver.SetMembers(1000, nil)
			origin.submit(c.tx(0, i, 1000))
			time.Sleep(30 * time.Millisecond) // virtual
		}
		time.Sleep(time.Second) // virtual
		if len(committed) < cap(committed) {
			t.Fatalf("%d of %d transactions are committed", len(committed), cap(committed))
		}
		for want := range uint64(cap(committed)) {
			if got := <-committed; got != want {
				t.Fatalf("transaction %d is committed in the place of %d", got, want)
			}
		}
	})
}
