package dissemination

import (
	"testing"
	"time"

	"grapevine/block"
	"grapevine/block/sig"
	"grapevine/chain"
	"grapevine/dissemination/message"
	"grapevine/genesis"
	"grapevine/mempool"
	"grapevine/p2p"
	"grapevine/p2p/wire"
)

// In a full mesh the orderer is down. A third peer connects to the origin between two transactions of a sender. When the orderer returns,
// it connects to that peer a second before it connects to the origin.
func TestThirdPeerKeepsASendersOrderDuringAnOutage(t *testing.T) {
	runCluster(t, 100, func(c *cluster) {
		origin, third := c.add("origin"), c.add("third")
		first, second := c.tx(1, 0, 400), c.tx(1, 1, 400)
		if v := origin.submit(first); v.Status != mempool.Accepted {
			t.Fatal(v)
		}
		time.Sleep(time.Second) // virtual
		c.connect(origin, third)
		time.Sleep(linkDelay) // virtual
		if v := origin.submit(second); v.Status != mempool.Accepted {
			t.Fatal(v)
		}
		time.Sleep(5 * time.Second) // virtual
		var log commitLog
		orderer := c.addOrderer(50, log.add)
		c.connect(orderer, third)
		time.Sleep(time.Second) // virtual
		c.connect(orderer, origin)
		time.Sleep(3 * time.Second) // virtual
		if a, b := log.index(first), log.index(second); a != 0 || b != 1 {
			t.Errorf("the first transaction is committed as number %d, and the second as number %d", a, b)
		}
	})
}

// In a full mesh of four orderers and an origin, a request exceeds what the origin can afford for direct copies, so that its end is routed.
// The sender's next request is direct again. Nothing is lost or gossiped. The leader fails before its next block, so any other orderer may make it.
func TestDirectBatchDoesNotOvertakeARoutedOneAtTheNextLeader(t *testing.T) {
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

// A peer restarts with a transaction in its journal, and is behind. The sender's next transaction must not overtake it.
func TestPeerThatIsBehindKeepsASendersOrder(t *testing.T) {
	runHarness(t, func(d *harness) {
		list, orderer := d.txs(2), p2p.PeerIDFromKey(d.orderer.Public())
		if _, err := d.pool.Submit(time.Now(), list[:1]); err != nil { // as from the journal
			t.Fatal(err)
		}
		for _, p := range []wire.PeerID{"a", "b", "c"} {
			d.receive(p, &message.Tip{Height: 50})
		}
		d.driver.PeerUp(orderer, wire.Hello{Base: 1, Tip: 50, VersionHigh: p2p.VersionRouting})
		sent := d.settle()
		verdicts, err := (&Intake{Ledger: d.ledger, Pool: d.pool, Driver: d.driver}).Submit(d.t.Context(), list[1:])
		if err != nil || verdicts[0].Status != mempool.Accepted {
			t.Fatal(verdicts, err)
		}
		time.Sleep(100 * time.Millisecond) // virtual
		if got := find[*message.Txs](append(sent, d.settle()...), orderer); len(got) > 0 && got[0].Txs[0].ID() != list[0].ID() {
			t.Error("the orderer gets the second transaction first")
		}
	})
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
				orderer.driver.SetMembers(200, nil)
				c.connect(orderer, relay)
			}
			origin.driver.SetMembers(200, nil)
			relay.driver.SetMembers(200, nil)
			if v := origin.submit(c.tx(0, i, 1000)); v.Status != mempool.Accepted {
				t.Fatal(v)
			}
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
