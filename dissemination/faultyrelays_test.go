package dissemination

import (
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"grapevine/block"
	"grapevine/dissemination/message"
	"grapevine/mempool"
	"grapevine/p2p"
	"grapevine/p2p/wire"
)

// commitLog records the transactions that a cluster's orderer commits.
type commitLog struct {
	mu    sync.Mutex
	order []block.ID
}

func (l *commitLog) add(b *block.Block) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.order = append(l.order, b.TxIDs()...)
}

// index returns the place of a transaction in the chain, or -1.
func (l *commitLog) index(t *block.Tx) int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Index(l.order, t.ID())
}

// await waits until a transaction is committed or has expired, and returns how long that took.
func (l *commitLog) await(orderer *member, t *block.Tx) time.Duration {
	start := time.Now()
	for l.index(t) < 0 && orderer.ledger.Tip().Height < t.Expiry {
		time.Sleep(100 * time.Millisecond) // virtual
	}
	return time.Since(start)
}

// gossipAlong does what GossipSub does with a transaction on a path that begins at its origin.
func gossipAlong(t *block.Tx, path ...*member) {
	data := message.Encode(&message.Txs{Txs: []*block.Tx{t}, Pushed: true})
	for i := 1; i < len(path) && path[i].driver.Validate(path[i].ctx, path[i-1].id, data) == p2p.VerdictAccept; i++ {
	}
}

// flooder returns a function with which a faulty member pushes transactions of fresh keys.
func (c *cluster) flooder(faulty *member) func(to *member, count int, orderers ...uint64) {
	var mu sync.Mutex
	senders := 100
	return func(to *member, count int, orderers ...uint64) {
		mu.Lock()
		defer mu.Unlock()
		m := &message.Txs{Pushed: true, Orderers: orderers}
		for range count {
			senders++
			m.Txs = append(m.Txs, c.tx(senders, 0, 9000))
		}
		faulty.send(to, m)
	}
}

// A member routes a flood through an honest peer that is two hops from the orderer. The flood is late, since it gets only its share. That
// must not cost the peer its honest next hop.
func TestSoakRoutedFloodLeavesAPeerItsRoute(t *testing.T) {
	for name, throughOrigin := range map[string]bool{"the flood takes another way": false, "the flood passes the origin": true} {
		t.Run(name, func(t *testing.T) {
			runCluster(t, 2000, func(c *cluster) {
				var log commitLog
				orderer := c.addOrderer(5, log.add)
				origin, relay, faulty := c.add("origin"), c.add("relay"), c.addFaulty("faulty")
				for _, m := range []*member{orderer, origin, relay} {
					m.driver.SetMembers(1000, nil)
				}
				c.connect(relay, orderer, origin)
				c.connect(faulty, orderer, origin, relay)
				time.Sleep(2 * time.Second) // virtual
				flood, toOrderer := c.flooder(faulty), message.ShortPeerID(orderer.id)
				for range 4 {
					flood(orderer, 260, 0, toOrderer)
					flood(relay, 240)
				}
				c.every(100*time.Millisecond, func() { flood(orderer, 6, 0, toOrderer) })
				c.every(100*time.Millisecond, func() { flood(relay, 6, 0, toOrderer) })
				if throughOrigin {
					c.every(250*time.Millisecond, func() { flood(origin, 1, 0, toOrderer) })
				}
				time.Sleep(time.Minute) // virtual
				tx := c.tx(1, 0, orderer.ledger.Tip().Height+400)
				if v := origin.submit(tx); v.Status != mempool.Accepted {
					t.Fatal(v)
				}
				time.Sleep(linkDelay) // virtual
				stats := origin.driver.publisher.stats()
				if stats.Gossiped > 0 {
					gossipAlong(tx, origin, relay, orderer)
				}
				if took := log.await(orderer, tx); took > time.Second {
					t.Errorf("the transaction waits %v (committed: %v), although all peers on its way are honest and connected: %+v", took, log.index(tx) >= 0, stats)
				}
			})
		})
	}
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

// A faulty relay delivers a transaction to the orderer, behind its own flood. The origin's retry over an honest relay must get it out of
// the flood's share.
func TestTxLeavesTheShareOfAFloodThatDeliveredItFirst(t *testing.T) {
	for name, delivers := range map[string]bool{"the relay drops it": false, "the relay delivers it": true} {
		t.Run(name, func(t *testing.T) {
			runCluster(t, 5000, func(c *cluster) {
				var log commitLog
				orderer, origin, relay, faulty := c.routeThroughFlooder(&log)
				tx := c.tx(1, 0, 400)
				if v := origin.submit(tx); v.Status != mempool.Accepted {
					t.Fatal(v)
				}
				if time.Sleep(linkDelay); delivers { // virtual; the faulty relay has the transaction
					faulty.send(orderer, &message.Txs{Txs: []*block.Tx{tx}, Pushed: true})
				}
				time.Sleep(time.Second) // virtual; then the origin gossips
				gossipAlong(tx, origin, relay, orderer)
				if took := log.await(orderer, tx); took > 5*time.Second {
					t.Errorf("the transaction waits %v behind the flood (committed: %v), although an honest relay has delivered it too", took, log.index(tx) >= 0)
				}
			})
		})
	}
}

// routeThroughFlooder connects an origin to an orderer through an honest relay and a faulty one. The faulty relay is the origin's next hop,
// and has flooded the orderer's pool.
func (c *cluster) routeThroughFlooder(log *commitLog) (orderer, origin, relay, faulty *member) {
	orderer = c.addOrderer(5, log.add)
	origin, relay, faulty = c.add("origin"), c.add("relay"), c.addFaulty("faulty")
	for _, m := range []*member{orderer, origin, relay} {
		m.driver.SetMembers(1000, nil)
	}
	flood, toOrderer := c.flooder(faulty), message.ShortPeerID(orderer.id)
	c.connect(faulty, orderer, origin)
	faulty.send(origin, &message.Routes{List: []message.Route{{Orderer: toOrderer, Hops: 1}}})
	time.Sleep(time.Second) // virtual
	c.connect(relay, orderer, origin)
	time.Sleep(2 * time.Second) // virtual
	for range 10 {
		flood(orderer, 240)
	}
	return orderer, origin, relay, faulty
}
