package dissemination

import (
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"grapevine/block"
	"grapevine/block/sig"
	"grapevine/dissemination/message"
	"grapevine/mempool"
	"grapevine/p2p"
	"grapevine/p2p/wire"
)

// One faulty relay does not forward a transaction. It pushes it to the honest relay, behind a flood, and keeps the orderer's common share full.
func TestFaultyRelayCannotKeepATxFromTheOrderer(t *testing.T) {
	t.Run("it only drops and floods", func(t *testing.T) { testFaultyRelay(t, false) })
	t.Run("it delivers first", func(t *testing.T) { testFaultyRelay(t, true) })
}

func testFaultyRelay(t *testing.T, deliversFirst bool) {
	runCluster(t, 2000, func(c *cluster) {
		const expiry = 400 // forty seconds of blocks
		tx := c.tx(1, 0, expiry)
		var committed atomic.Bool
		orderer := c.addOrderer(5, func(b *block.Block) {
			if slices.ContainsFunc(b.Txs, func(x *block.Tx) bool { return x.ID() == tx.ID() }) {
				committed.Store(true)
			}
		})
		origin, relay, faulty := c.add("origin"), c.add("relay"), c.addFaulty("faulty")
		for _, m := range []*member{orderer, origin, relay} {
			m.driver.SetMembers(1000, nil)
		}
		toOrderer := message.ShortPeerID(orderer.id)
		c.connect(faulty, orderer, origin, relay)
		faulty.send(origin, &message.Routes{List: []message.Route{{Orderer: toOrderer, Hops: 1}}})
		time.Sleep(time.Second) // virtual
		c.connect(relay, orderer, origin)
		time.Sleep(2 * time.Second) // virtual
		nonce := 0
		flood := func(to *member, sender, count int, orderers ...uint64) {
			m := &message.Txs{Pushed: true, Orderers: orderers}
			for range count {
				nonce++
				m.Txs = append(m.Txs, c.tx(sender, nonce, 900))
			}
			faulty.send(to, m)
		}
		for range 4 {
			flood(orderer, 2, 260, 0, toOrderer)
			flood(relay, 3, 240)
		}
		c.every(100*time.Millisecond, func() { flood(orderer, 2, 6, 0, toOrderer) })
		if v := origin.submit(tx); v.Status != mempool.Accepted {
			t.Fatal(v)
		}
		time.Sleep(linkDelay) // virtual; the faulty relay has the transaction
		plain := &message.Txs{Txs: []*block.Tx{tx}, Pushed: true}
		if deliversFirst {
			faulty.send(relay, plain)
		}
		time.Sleep(time.Second) // virtual; then the origin gossips, for which the cluster has no GossipSub
		if relay.driver.Validate(c.ctx, origin.id, message.Encode(plain)) == p2p.VerdictAccept {
			orderer.driver.Validate(c.ctx, relay.id, message.Encode(plain))
		}
		for !committed.Load() && orderer.ledger.Tip().Height < expiry {
			time.Sleep(time.Second) // virtual
		}
		if !committed.Load() {
			t.Errorf("the acknowledged transaction has expired at height %d, although its origin has an honest route: %+v", orderer.ledger.Tip().Height, origin.driver.publisher.stats())
		}
	})
}

// A neighbour advertises and withdraws a route to an orderer that is down.
func TestFlappingRouteDoesNotRepeatThePendingTxs(t *testing.T) {
	runHarnessWith(t, harnessConfig{seed: 1, isBFT: true}, func(d *harness) {
		d.driver.PeerUp(p2p.PeerIDFromKey(d.orderer.Public()), wire.Hello{Base: 1, VersionHigh: p2p.VersionRouting})
		d.driver.PeerUp("faulty", wire.Hello{Base: 1, VersionHigh: p2p.VersionRouting})
		d.settle()
		list := d.txsOfSize(10, 50_000)
		if _, err := d.pool.Submit(time.Now(), list); err != nil {
			t.Fatal(err)
		}
		d.driver.Publish(list)
		d.settle()
		down := message.ShortPeerID(p2p.PeerIDFromKey(sig.NewKey([32]byte{20}).Public()))
		start, bytes := time.Now(), 0
		for range 100 {
			for _, m := range find[*message.Txs](d.receive("faulty", &message.Routes{List: []message.Route{{Orderer: down, Hops: 1}}}), "") {
				bytes += sizeOf(m.Txs)
			}
			d.receive("faulty", &message.Routes{})
		}
		if bytes == 0 || bytes > 3*sizeOf(list) {
			t.Errorf("%d bytes are pending, and %d are sent within %v", sizeOf(list), bytes, time.Since(start))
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
