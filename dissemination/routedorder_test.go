package dissemination

import (
	"testing"
	"time"

	"grapevine/block"
	"grapevine/block/sig"
	"grapevine/genesis"
	"grapevine/mempool"
	"grapevine/p2p"
)

// In a full mesh of four orderers and an origin, a request exceeds what the origin can afford for direct copies, so that its end is routed.
// One more transaction follows. No queue is full, and all of them fit into a block. The leader restarts before its next block, so any other
// orderer may make it.
func TestRoutedBurstLeavesNoGapAtTheNextLeader(t *testing.T) {
	runCluster(t, 10_000, func(c *cluster) {
		var ids []string
		var keys []sig.Key
		for i := range byte(4) {
			keys = append(keys, sig.NewKey([32]byte{20 + i}))
			ids = append(ids, genesis.PeerID(keys[i].Public()))
		}
		var err error
		if c.genesis, err = genesis.New(genesis.Genesis{
			ChainID: "test", Admission: genesis.Admission{Type: "open"}, Ordering: genesis.Ordering{Type: "bft", Orderers: genesis.NewPeerList(ids...)},
			Administrators: genesis.Administrators{Keys: []string{genesis.PeerID(administrator.Public())}, Threshold: 1},
		}); err != nil {
			t.Fatal(err)
		}
		origin := c.add("origin")
		var orderers []*member
		for _, key := range keys {
			m := c.add(p2p.PeerIDFromKey(key.Public()))
			c.connect(m, append(orderers, origin)...)
			orderers = append(orderers, m)
		}
		time.Sleep(2 * time.Second) // virtual
		var list []*block.Tx
		for i := range 401 {
			list = append(list, sig.NewKey([32]byte{7}).SignTx(c.genesis.ID(), block.TxFields{Nonce: uint64(i), Expiry: 400, Payload: make([]byte, 1000)}))
		}
		for _, request := range [][]*block.Tx{list[:400], list[400:]} {
			verdicts, err := (&Intake{Ledger: origin.ledger, Pool: origin.pool, Driver: origin.driver}).Submit(c.ctx, request)
			if err != nil || verdicts[len(request)-1].Status != mempool.Accepted {
				t.Fatal(err, verdicts)
			}
			time.Sleep(100 * time.Millisecond) // virtual
		}
		time.Sleep(500 * time.Millisecond) // virtual
		t.Logf("%+v", origin.driver.publisher.stats())
		for i, m := range orderers {
			next := m.pool.Select(time.Time{}, 1, 2000, 1<<20, 1<<20)
			for k, tx := range next {
				if tx.Nonce != uint64(k) {
					t.Errorf("the block of orderer %d has %d transactions, with number %d in place %d", i, len(next), tx.Nonce, k)
					break
				}
			}
		}
	})
}
