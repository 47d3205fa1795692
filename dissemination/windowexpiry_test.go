package dissemination

import (
	"testing"
	"time"

	"grapevine/block"
)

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
