package dissemination

import (
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"grapevine/block"
	"grapevine/block/sig"
	"grapevine/dissemination/message"
	"grapevine/genesis"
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
			for _, routes := range [][]message.Route{{{Orderer: down, Hops: 1}}, nil} {
				time.Sleep(10 * time.Millisecond) // virtual; a backlog first waits for the other orderers
				for _, m := range find[*message.Txs](d.receive("faulty", &message.Routes{List: routes}), "") {
					bytes += sizeOf(m.Txs)
				}
			}
		}
		if bytes == 0 || bytes > 3*sizeOf(list) {
			t.Errorf("%d bytes are pending, and %d are sent within %v", sizeOf(list), bytes, time.Since(start))
		}
	})
}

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

// The origin is three hops from the orderer. A faulty member tells the origin's neighbours that it is next to the orderer, drops what
// they forward, and floods. The origin's retries take each neighbour in turn, and all of them end at the faulty member.
func TestFaultySecondHopCannotKeepATxFromTheOrderer(t *testing.T) {
	for name, lies := range map[string]bool{"it only floods": false, "it also offers a route": true} {
		t.Run(name, func(t *testing.T) {
			runCluster(t, 2000, func(c *cluster) {
				var log commitLog
				orderer := c.addOrderer(5, log.add)
				origin, last, faulty := c.add("origin"), c.add("last"), c.addFaulty("faulty")
				var relays []*member
				for i := range 8 {
					relays = append(relays, c.add(wire.PeerID(fmt.Sprint("relay", i))))
				}
				for _, m := range append([]*member{orderer, origin, last}, relays...) {
					m.driver.SetMembers(1000, nil)
				}
				flood, toOrderer := c.flooder(faulty), message.ShortPeerID(orderer.id)
				c.connect(faulty, append([]*member{orderer, last}, relays...)...)
				for _, m := range relays {
					if lies {
						faulty.send(m, &message.Routes{List: []message.Route{{Orderer: toOrderer, Hops: 1}}})
					}
				}
				time.Sleep(time.Second) // virtual
				c.connect(last, append([]*member{orderer}, relays...)...)
				c.connect(origin, relays...)
				time.Sleep(2 * time.Second) // virtual
				for range 4 {
					flood(orderer, 260, 0, toOrderer)
					flood(last, 240)
				}
				c.every(100*time.Millisecond, func() { flood(orderer, 6, 0, toOrderer) })
				tx := c.tx(1, 0, 400)
				if v := origin.submit(tx); v.Status != mempool.Accepted {
					t.Fatal(v)
				}
				time.Sleep(2 * linkDelay) // virtual; the faulty member has the transaction, if it is on the route
				if lies {
					faulty.send(last, &message.Txs{Txs: []*block.Tx{tx}, Pushed: true})
				}
				time.Sleep(time.Second) // virtual; then the origin gossips
				for _, m := range relays {
					gossipAlong(tx, origin, m, last, orderer)
				}
				if took := log.await(orderer, tx); log.index(tx) < 0 {
					t.Errorf("the acknowledged transaction has expired after %v, although each of its origin's 8 neighbours has an honest route", took)
				}
			})
		})
	}
}
