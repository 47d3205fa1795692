package dissemination

import (
	"sync/atomic"
	"testing"
	"time"

	"grapevine/block"
	"grapevine/block/sig"
	"grapevine/chain"
	"grapevine/dissemination/message"
	"grapevine/mempool"
	"grapevine/p2p"
)

// The honest way is origin, first, second, third, orderer. A faulty member is a neighbour of the origin, of the last two relays and of the orderer.
// It gives those relays a backlog once, and keeps the orderer's common share full. It pushes what the origin gossips to the third relay, before
// the gossip arrives there.
func TestLargeFloodDoesNotHoldAChangeOfTheRules(t *testing.T) {
	runCluster(t, 200, func(c *cluster) {
		change := chain.SignedChange{Change: chain.Change{Steps: []chain.Step{{Action: chain.SetMaxBlockTxs, Value: 100}}}}
		change.Sign(administrator, c.genesis.ID())
		tx := change.Tx(sig.NewKey([32]byte{4}), c.genesis.ID())
		var committed atomic.Bool
		orderer := c.addOrderer(2, func(b *block.Block) {
			for _, x := range b.Txs {
				committed.CompareAndSwap(false, x.ID() == tx.ID())
			}
		})
		c.poolMax = mempool.DefaultMaxTxs
		way, faulty := []*member{c.add("origin"), c.add("first"), c.add("second"), c.add("third"), orderer}, c.addFaulty("faulty")
		for i, m := range way {
			m.driver.SetMembers(1000, nil)
			c.connect(m, way[max(i-1, 0):i]...)
		}
		c.connect(faulty, way[0], way[2], way[3], orderer)
		key, nonce := sig.NewKey([32]byte{8}), uint64(0)
		flood := func(to *member, count, size int, orderers ...uint64) {
			m := &message.Txs{Pushed: true, Orderers: orderers}
			for range count {
				nonce++
				m.Txs = append(m.Txs, key.SignTx(c.genesis.ID(), block.TxFields{Nonce: nonce, Expiry: 9000, Payload: make([]byte, size)}))
			}
			faulty.send(to, m)
		}
		toOrderer := message.ShortPeerID(orderer.id)
		flood(orderer, 120, 0, 0, toOrderer)
		for range 100 {
			flood(way[2], 10, 5000)
			flood(way[3], 10, 5000)
		}
		c.every(100*time.Millisecond, func() { flood(orderer, 3, 0, 0, toOrderer) })
		time.Sleep(6 * time.Second) // virtual
		if v := way[0].submit(tx); v.Status != mempool.Accepted {
			t.Fatal(v)
		}
		start, plain := time.Now(), &message.Txs{Txs: []*block.Tx{tx}, Pushed: true}
		for i := 1; i < len(way); i++ { // the cluster has no GossipSub
			if time.Sleep(linkDelay); i == 1 { // virtual
				faulty.send(way[3], plain)
			}
			if way[i].driver.Validate(c.ctx, way[i-1].id, message.Encode(plain)) != p2p.VerdictAccept {
				break
			}
		}
		for !committed.Load() && time.Since(start) < 10*time.Minute {
			time.Sleep(time.Second) // virtual
		}
		t.Logf("committed: %v, after %v, at height %d", committed.Load(), time.Since(start), orderer.ledger.Tip().Height)
		if took := time.Since(start); took > 30*time.Second {
			t.Errorf("the acknowledged transaction waits for %v, although its origin has an honest route", took)
		}
	})
}
