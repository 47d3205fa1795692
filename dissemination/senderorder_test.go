package dissemination

import (
	"testing"
	"time"

	"grapevine/mempool"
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
