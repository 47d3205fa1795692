package dissemination

import (
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"grapevine/block"
	"grapevine/dissemination/message"
	"grapevine/mempool"
	"grapevine/p2p"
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

// An origin and a faulty member are behind the same honest relay. The member keeps both its windows there full, each transaction with a fresh
// key, and has an older backlog in the common source. The origin's one sender needs a fifteenth of the chain.
func TestSoakFreshKeysInAWindowDoNotTakeARelaysTurns(t *testing.T) {
	for name, freshKeys := range map[string]bool{"one key": false, "fresh keys": true} {
		t.Run(name, func(t *testing.T) {
			runCluster(t, 100_000, func(c *cluster) {
				const count, expiry = 200, 600 // blocks with room for 3,000 transactions
				var burst []*block.Tx
				for i := range count {
					burst = append(burst, c.tx(1, i, expiry))
				}
				var committed atomic.Int64
				freed := make(chan *block.Tx, 10_000)
				orderer := c.addOrderer(5, func(b *block.Block) {
					for _, tx := range b.Txs {
						if tx.Sender == burst[0].Sender {
							committed.Add(1)
						} else if tx.Expiry != 9000 {
							time.AfterFunc(2*linkDelay, func() { freed <- tx }) // the member has seen the block
						}
					}
				})
				relay, origin, faulty := c.add("relay"), c.add("origin"), c.addFaulty("faulty")
				for _, m := range []*member{orderer, relay, origin} {
					m.driver.SetMembers(1000, nil)
				}
				c.connect(relay, orderer, origin, faulty)
				time.Sleep(2 * time.Second) // virtual
				nonce, to := 0, message.ShortPeerID(orderer.id)
				ways := map[uint64][]uint64{9000: {0, to}, 9001: {to}, 9002: {1, to}} // by expiry: excess, plain and retries
				send := func(expiry uint64, count int) {
					m := &message.Txs{Pushed: true, Orderers: ways[expiry]}
					for range count {
						sender := 2
						if nonce++; expiry != 9000 && freshKeys {
							sender = 10 + nonce
						} else if expiry != 9000 {
							sender = 3
						}
						m.Txs = append(m.Txs, c.tx(sender, nonce, expiry))
					}
					faulty.send(relay, m)
				}
				send(9001, 64)
				send(9002, 64)
				for range 20 {
					send(9000, 100)
				}
				c.every(50*time.Millisecond, func() {
					for len(freed) > 0 {
						send((<-freed).Expiry, 1)
					}
				})
				time.Sleep(time.Second) // virtual
				verdicts, err := (&Intake{Ledger: origin.ledger, Pool: origin.pool, Driver: origin.driver}).Submit(c.ctx, burst)
				if err != nil || verdicts[count-1].Status != mempool.Accepted {
					t.Fatal(err, verdicts[count-1])
				}
				for committed.Load() < count && orderer.ledger.Tip().Height <= expiry {
					time.Sleep(time.Second) // virtual
				}
				t.Logf("height %d: %d are committed", orderer.ledger.Tip().Height, committed.Load())
				if n := committed.Load(); n < count {
					t.Errorf("%d of %d acknowledged transactions have expired", count-n, count)
				}
			})
		})
	}
}

// A member floods the orderer with fresh keys. One more key gets its turns among those, and so waits for long. The member routes further
// transactions of that key through honest relays, a window at a time.
func TestSoakUncommittedTxsDoNotReopenARelaysWindow(t *testing.T) {
	const poolMax = 4000 // so that the margin beyond two shares has room for the five windows
	runCluster(t, poolMax, func(c *cluster) {
		orderer := c.addOrderer(5, func(*block.Block) {})
		relays, _ := c.addRelays(orderer, true)
		faulty, senders, nonce := c.addFaulty("faulty"), 1000, 0
		c.connect(faulty, append(relays, orderer)...)
		time.Sleep(2 * time.Second) // virtual
		flood := func(count int) (txs []*block.Tx) {
			for range count {
				senders++
				txs = append(txs, c.tx(senders, 0, 9000))
			}
			return txs
		}
		slow := func(count int) (txs []*block.Tx) {
			for range count {
				nonce++
				txs = append(txs, c.tx(100, nonce, 9000))
			}
			return txs
		}
		routeFlood(faulty, orderer, orderer, flood(1000))
		for round := range 10 {
			routeFlood(faulty, orderer, orderer, slow(20))
			for _, relay := range relays {
				time.Sleep(10 * time.Millisecond) // virtual
				routeFlood(faulty, relay, orderer, slow(64))
			}
			for i := range 180 {
				time.Sleep(100 * time.Millisecond) // virtual
				if i%10 == 0 {                     // the key keeps its turn with the member
					routeFlood(faulty, orderer, orderer, slow(1))
				}
				routeFlood(faulty, orderer, orderer, flood(6))
			}
			count, _, _ := orderer.pool.Pending()
			t.Logf("round %d: the orderer's pool has %d of %d; room for a relay: %v", round, count, poolMax, orderer.pool.Room(string(relays[1].id)))
		}
		count, _, _ := orderer.pool.Pending()
		if count > poolMax*7/10 {
			t.Errorf("one member's flood takes %d of %d places, want at most two shares of three", count, poolMax)
		}
	})
}
