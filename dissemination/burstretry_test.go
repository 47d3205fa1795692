package dissemination

import (
	"sync/atomic"
	"testing"
	"time"

	"grapevine/block"
	"grapevine/dissemination/message"
	"grapevine/genesis"
	"grapevine/mempool"
	"grapevine/p2p"
)

// An origin acknowledges one request with many transactions of the default lifetime. Its only next hop is honest, and next to the orderer. A member floods.
func TestSoakFloodCannotMakeAnAcknowledgedBurstExpire(t *testing.T) {
	runCluster(t, 600, func(c *cluster) {
		const count, expiry = 2000, genesis.DefaultMaxLifetime
		var burst []*block.Tx
		for i := range count {
			burst = append(burst, c.tx(1, i, expiry))
		}
		var committed atomic.Int64
		orderer := c.add(p2p.PeerIDFromKey(c.key.Public()))
		c.every(20*time.Millisecond, func() { // the blocks are full, so the lifetime does not limit their rate
			state := orderer.ledger.State()
			txs := orderer.pool.Select(time.Time{}, state.Tip.Height+1, 3, 1<<20, 1<<20)
			if len(txs) == 0 || orderer.driver.Propose(c.ctx, block.New(c.key.SignHeader(state.Draft(time.Now().UnixNano(), c.key.Public(), txs)), txs)) != nil {
				return
			}
			for _, tx := range txs {
				if tx.Sender == burst[0].Sender {
					committed.Add(1)
				}
			}
		})
		c.poolMax = 10_000
		origin, relay, faulty := c.add("origin"), c.add("relay"), c.addFaulty("faulty")
		for _, m := range []*member{orderer, origin, relay} {
			m.driver.SetMembers(1000, nil)
		}
		toOrderer := message.ShortPeerID(orderer.id)
		c.connect(faulty, orderer, relay)
		c.connect(relay, orderer, origin)
		time.Sleep(2 * time.Second) // virtual
		nonce := 0
		flood := func(to *member, sender, count int, orderers ...uint64) {
			m := &message.Txs{Pushed: true, Orderers: orderers}
			for range count {
				nonce++
				m.Txs = append(m.Txs, c.tx(sender, nonce, orderer.ledger.Tip().Height+expiry-50))
			}
			faulty.send(to, m)
		}
		for range 2 {
			flood(orderer, 2, 260, 0, toOrderer)
		}
		flood(relay, 3, 64, toOrderer)
		c.every(20*time.Millisecond, func() { flood(orderer, 2, 3, 0, toOrderer); flood(relay, 3, 2, toOrderer) })
		time.Sleep(2 * time.Second) // virtual
		verdicts, err := (&Intake{Ledger: origin.ledger, Pool: origin.pool, Driver: origin.driver}).Submit(c.ctx, burst)
		if err != nil || verdicts[count-1].Status != mempool.Accepted {
			t.Fatal(err, verdicts[count-1])
		}
		for committed.Load() < count && orderer.ledger.Tip().Height <= expiry {
			time.Sleep(20 * time.Second) // virtual
			t.Logf("height %d: %d are committed", orderer.ledger.Tip().Height, committed.Load())
		}
		if n := committed.Load(); n < count {
			t.Errorf("%d of %d acknowledged transactions have expired, although their route is honest", count-n, count)
		}
	})
}
