package dissemination

import (
	"fmt"
	"sync"
	"testing"
	"time"

	"grapevine/block"
	"grapevine/block/sig"
	"grapevine/dissemination/message"
	"grapevine/mempool"
	"grapevine/p2p"
	"grapevine/p2p/wire"
)

// floodWay is a way in which a member's transactions reach the orderer through honest peers.
type floodWay struct {
	isSmall  bool // the pools, the blocks and the flood have a fifth of the usual size
	isSparse bool // the network is no full mesh, and the honest clients' transactions take the same relays
	payload  int  // the size of the honest clients' payloads
	send     func(faulty, relay, orderer *member, txs []*block.Tx)
}

func routeFlood(faulty, relay, orderer *member, txs []*block.Tx) {
	faulty.send(relay, &message.Txs{Txs: txs, Pushed: true, Orderers: []uint64{message.ShortPeerID(orderer.id)}})
}

// One member floods with transactions of fresh keys, at twice the rate of the chain. Whichever way they take, they do not take the
// shares of the honest peers that pass them on.
func TestLargeRoutedFloodTakesOneShare(t *testing.T) {
	runFlood(t, floodWay{isSmall: true, send: routeFlood})
}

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
	scale := 5
	if way.isSmall {
		scale = 1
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
