package dissemination

import (
	"testing"
	"time"

	"grapevine/block"
	"grapevine/block/sig"
	"grapevine/chain"
	"grapevine/mempool"
	"grapevine/p2p"
)

// In a full mesh with one orderer, a request exceeds what the origin can afford for direct copies, so that its end is routed. The sender's
// next request is direct again. Nothing is lost or gossiped. In the next block the administrators make another peer the orderer.
func TestNewOrdererKeepsASendersOrder(t *testing.T) {
	runCluster(t, 10_000, func(c *cluster) {
		nextKey := sig.NewKey([32]byte{20})
		former, next, origin := c.add(p2p.PeerIDFromKey(c.key.Public())), c.add(p2p.PeerIDFromKey(nextKey.Public())), c.add("origin")
		all := []*member{former, next, origin, c.add("fourth"), c.add("fifth")}
		for i, m := range all {
			c.connect(m, all[:i]...)
		}
		time.Sleep(2 * time.Second) // virtual
		var list []*block.Tx
		for i := range 301 {
			list = append(list, sig.NewKey([32]byte{7}).SignTx(c.genesis.ID(), block.TxFields{Nonce: uint64(i), Expiry: 400, Payload: make([]byte, 1000)}))
		}
		for _, request := range [][]*block.Tx{list[:300], list[300:]} {
			verdicts, err := (&Intake{Ledger: origin.ledger, Pool: origin.pool, Driver: origin.driver}).Submit(c.ctx, request)
			if err != nil || verdicts[len(request)-1].Status != mempool.Accepted {
				t.Fatal(err, verdicts)
			}
			time.Sleep(20 * time.Millisecond) // virtual
		}
		change := chain.SignedChange{Change: chain.Change{Steps: []chain.Step{
			{Action: chain.AddOrderer, Key: nextKey.Public()}, {Action: chain.RemoveOrderer, Key: c.key.Public()},
		}}}
		change.Sign(administrator, c.genesis.ID())
		txs := []*block.Tx{change.Tx(sig.NewKey([32]byte{4}), c.genesis.ID())}
		closing := block.New(c.key.SignHeader(former.ledger.State().Draft(time.Now().UnixNano(), c.key.Public(), txs)), txs)
		if err := former.driver.Propose(c.ctx, closing); err != nil {
			t.Fatal(err)
		}
		time.Sleep(500 * time.Millisecond) // virtual
		t.Logf("%+v", origin.driver.publisher.stats())
		selected := next.pool.Select(time.Time{}, 2, 2000, 1<<20, 1<<20)
		if len(selected) != len(list) {
			t.Fatalf("the new orderer selects %d of %d transactions", len(selected), len(list))
		}
		for k, tx := range selected {
			if tx.Nonce != uint64(k) {
				t.Errorf("the first block of the new orderer has number %d in place %d", tx.Nonce, k)
				break
			}
		}
	})
}
