package dissemination

import (
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"grapevine/block"
	"grapevine/block/sig"
	"grapevine/chain"
	"grapevine/dissemination/message"
	"grapevine/internal/test/testkit"
	"grapevine/mempool"
	"grapevine/p2p"
	"grapevine/p2p/wire"
)

// floodWay is a way in which a member's transactions reach the orderer through honest peers.
type floodWay struct {
	isSparse bool // the network is no full mesh, and the honest clients' transactions take the same relays
	payload  int  // the size of the honest clients' payloads
	send     func(faulty, relay, orderer *member, txs []*block.Tx)
}

func routeFlood(faulty, relay, orderer *member, txs []*block.Tx) {
	faulty.send(relay, &message.Txs{Txs: txs, Pushed: true, Orderers: []uint64{message.ShortPeerID(orderer.id)}})
}

// One member floods with transactions of fresh keys, at twice the rate of the chain. Whichever way they take, they do not take the
// shares of the honest peers that pass them on.
func TestSoakFloodTakesOneShareOnEveryWay(t *testing.T) {
	for name, way := range map[string]floodWay{
		"routed":                     {send: routeFlood},
		"to the orderer":             {send: func(faulty, _, orderer *member, txs []*block.Tx) { routeFlood(faulty, orderer, orderer, txs) }},
		"routed in a sparse network": {isSparse: true, send: routeFlood},
		"beside large transactions":  {isSparse: true, payload: 100 << 10, send: routeFlood},
		"reconciled": {send: func(faulty, relay, _ *member, txs []*block.Tx) {
			faulty.send(relay, &message.Txs{Txs: txs, Pushed: true})
		}},
		"gossiped": {send: func(faulty, relay, orderer *member, txs []*block.Tx) {
			data := message.Encode(&message.Txs{Txs: txs, Pushed: true})
			if relay.driver.Validate(relay.ctx, faulty.id, data) == p2p.VerdictAccept {
				orderer.driver.Validate(relay.ctx, relay.id, data)
			}
		}},
	} {
		t.Run(name, func(t *testing.T) { runFlood(t, way) })
	}
}

// addRelays adds five honest neighbours of the orderer, and returns them and the members with clients.
func (c *cluster) addRelays(orderer *member, isSparse bool) (relays, origins []*member) {
	for i := range 5 {
		m := c.add(wire.PeerID(fmt.Sprint("honest", i)))
		if c.connect(m, orderer); !isSparse {
			c.connect(m, relays...)
		}
		relays = append(relays, m)
	}
	if !isSparse {
		return relays, relays
	}
	origin := c.add("origin")
	c.connect(origin, relays[0])
	for _, m := range append([]*member{orderer, origin}, relays...) {
		m.driver.SetMembers(1000, nil)
	}
	return relays, []*member{origin, relays[1]}
}

func runFlood(t *testing.T, way floodWay) {
	// The sources of a sparse network need larger blocks to get their turns.
	scale := 1
	if way.isSparse || testkit.IsCampaign() {
		scale = 5
	}
	poolMax := 1000 * scale
	runCluster(t, poolMax, func(c *cluster) {
		var mu sync.Mutex
		waiting, worst, fullest := map[block.ID]time.Time{}, time.Duration(0), 0
		orderer := c.addOrderer(10*scale, func(b *block.Block) {
			mu.Lock()
			defer mu.Unlock()
			for _, tx := range b.Txs {
				if at, ok := waiting[tx.ID()]; ok {
					worst = max(worst, time.Since(at))
					delete(waiting, tx.ID())
				}
			}
		})
		relays, origins := c.addRelays(orderer, way.isSparse)
		faulty, senders := c.addFaulty("faulty"), 0
		c.connect(faulty, append(relays, orderer)...)
		c.every(100*time.Millisecond, func() {
			for _, relay := range relays {
				var txs []*block.Tx
				for range 4 * scale {
					senders++
					txs = append(txs, c.tx(100+senders, 0, 5000))
				}
				way.send(faulty, relay, orderer, txs)
			}
		})
		for i := range 60 { // each request has a new client
			time.Sleep(250 * time.Millisecond) // virtual
			if way.payload > 0 && i%5 != 0 {   // back-pressure would refuse more large ones
				continue
			}
			tx := sig.NewKey([32]byte{8, byte(i)}).SignTx(c.genesis.ID(), block.TxFields{Expiry: 5000, Payload: make([]byte, way.payload)})
			mu.Lock()
			waiting[tx.ID()] = time.Now()
			mu.Unlock()
			if v := origins[i%len(origins)].submit(tx); v.Status != mempool.Accepted {
				t.Error(v)
			}
			count, _, _ := orderer.pool.Pending()
			fullest = max(fullest, count)
		}
		time.Sleep(2 * time.Second) // virtual
		mu.Lock()
		defer mu.Unlock()
		t.Logf("the orderer's pool has up to %d of %d; %d honest transactions still wait, and the slowest other took %v", fullest, poolMax, len(waiting), worst)
		if worst > time.Second || len(waiting) > 0 || fullest > poolMax*7/10 {
			t.Error("want all honest transactions committed within a second, and at most two shares of three for the flood")
		}
	})
}

// The member of TestSoakFloodTakesOneShareOnEveryWay connects anew to each relay every 400 ms.
func TestSoakFloodTakesOneShareAcrossReconnections(t *testing.T) {
	sent := map[wire.PeerID]int{}
	runFlood(t, floodWay{isSparse: true, send: func(faulty, relay, orderer *member, txs []*block.Tx) {
		if sent[relay.id]++; sent[relay.id]%4 == 0 {
			relay.driver.PeerDown(faulty.id)
			faulty.connect(faulty, relay)
		}
		routeFlood(faulty, relay, orderer, txs)
	}})
}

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

// A faulty relay delivers a sender's transactions to the orderer behind its own flood. In whichever order it does so, the origin's retries
// over an honest relay must get them out of the flood's share.
func TestLargeReversedTxsLeaveTheShareOfAFlood(t *testing.T) {
	for name, reverses := range map[string]bool{"in order": false, "reversed": true} {
		t.Run(name, func(t *testing.T) {
			runCluster(t, 5000, func(c *cluster) {
				var log commitLog
				orderer, origin, relay, faulty := c.routeThroughFlooder(&log)
				var list []*block.Tx
				for i := range 3 {
					tx := sig.NewKey([32]byte{8}).SignTx(c.genesis.ID(), block.TxFields{Nonce: uint64(i), Expiry: 400, Payload: make([]byte, 17_000)})
					list = append(list, tx)
				}
				verdicts, err := (&Intake{Ledger: origin.ledger, Pool: origin.pool, Driver: origin.driver}).Submit(c.ctx, list)
				if err != nil || slices.ContainsFunc(verdicts, func(v mempool.Verdict) bool { return v.Status != mempool.Accepted }) {
					t.Fatal(verdicts, err)
				}
				time.Sleep(3 * linkDelay) // virtual; the faulty relay has the transactions
				copies := slices.Clone(list)
				if reverses {
					slices.Reverse(copies)
				}
				faulty.send(orderer, &message.Txs{Txs: copies, Pushed: true})
				time.Sleep(time.Second) // virtual; then the origin gossips
				for _, tx := range list {
					gossipAlong(tx, origin, relay, orderer)
				}
				var took time.Duration
				for i, tx := range list {
					if took += log.await(orderer, tx); log.index(tx) < 0 {
						t.Errorf("acknowledged transaction %d has expired after %v, although its origin has an honest route", i, took)
					}
				}
				t.Logf("the transactions have waited %v", took)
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
