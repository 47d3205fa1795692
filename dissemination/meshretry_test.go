package dissemination

import (
	"sync/atomic"
	"testing"
	"time"

	"grapevine/block"
	"grapevine/block/sig"
	"grapevine/dissemination/message"
	"grapevine/mempool"
)

// An origin next to the orderer acknowledges a request that exceeds its share of the orderer's pool, so that the last direct copies are refused.
// A member keeps the common share full, and gives the origin older transactions, which take the origin's own places in each answer to a Want.
func TestSoakFloodCannotMakeARefusedDirectCopyExpire(t *testing.T) {
	t.Run("no flood", func(t *testing.T) { testRefusedDirectCopy(t, 3, false) })
	t.Run("sparse network", func(t *testing.T) { testRefusedDirectCopy(t, 1000, true) })
	t.Run("full mesh", func(t *testing.T) { testRefusedDirectCopy(t, 3, true) })
}

func testRefusedDirectCopy(t *testing.T, members int, floods bool) {
	runCluster(t, 600, func(c *cluster) {
		const count, expiry = 500, 1200 // two minutes of blocks, with room for 6,000 transactions
		var burst []*block.Tx
		for i := range count {
			burst = append(burst, c.tx(1, i, expiry))
		}
		var committed atomic.Int64
		orderer := c.addOrderer(5, func(b *block.Block) {
			for _, tx := range b.Txs {
				if tx.Sender == burst[0].Sender {
					committed.Add(1)
				}
			}
		})
		c.poolMax = 10_000
		origin, faulty := c.add("origin"), c.addFaulty("faulty")
		orderer.driver.SetMembers(members, nil)
		origin.driver.SetMembers(members, nil)
		c.connect(faulty, orderer, origin)
		c.connect(origin, orderer)
		time.Sleep(2 * time.Second) // virtual
		nonce := 0
		flood := func(to *member, sender byte, count, size int, orderers ...uint64) {
			m := &message.Txs{Pushed: true, Orderers: orderers}
			for range count {
				nonce++
				m.Txs = append(m.Txs, sig.NewKey([32]byte{7, sender}).SignTx(c.genesis.ID(), block.TxFields{Nonce: uint64(nonce), Expiry: 5000, Payload: make([]byte, size)}))
			}
			faulty.send(to, m)
		}
		if floods {
			toOrderer := message.ShortPeerID(orderer.id)
			flood(orderer, 2, 300, 0, 0, toOrderer)
			c.every(7*time.Millisecond, func() { flood(orderer, 2, 1, 0, 0, toOrderer) })
			for range 100 {
				flood(origin, 3, 7, 8<<10)
			}
			time.Sleep(time.Second) // virtual
		}
		verdicts, err := (&Intake{Ledger: origin.ledger, Pool: origin.pool, Driver: origin.driver}).Submit(c.ctx, burst)
		if err != nil || verdicts[count-1].Status != mempool.Accepted {
			t.Fatal(err, verdicts[count-1])
		}
		for committed.Load() < count && orderer.ledger.Tip().Height <= expiry {
			time.Sleep(10 * time.Second) // virtual
			t.Logf("height %d: %d are committed", orderer.ledger.Tip().Height, committed.Load())
		}
		if n := committed.Load(); n < count {
			t.Errorf("%d of %d acknowledged transactions have expired, although their origin is the orderer's neighbour", count-n, count)
		}
	})
}
