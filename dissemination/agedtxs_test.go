package dissemination

import (
	"testing"
	"time"

	"grapevine/block"
	"grapevine/dissemination/message"
	"grapevine/mempool"
)

// A member pushes 50 small transactions a second to one peer, and not to the orderer. They wait there until the pools are compared. That
// peer must not take their age for a queue of the network, and throttle its own clients, who offer 200 kB/s.
func TestLargeAgedTxsOfAMemberThrottleNoClients(t *testing.T) {
	for _, isHidden := range []bool{false, true} {
		runCluster(t, 0, func(c *cluster) {
			orderer, honest, faulty := c.addOrderer(2000, func(*block.Block) {}), c.add("honest"), c.addFaulty("faulty")
			c.connect(honest, orderer)
			c.connect(faulty, orderer, honest)
			nonce := 0
			c.every(time.Second, func() {
				m := &message.Txs{Pushed: true}
				for range 50 {
					nonce++
					m.Txs = append(m.Txs, c.tx(1, nonce, 5000))
				}
				faulty.send(honest, m)
				if !isHidden {
					faulty.send(orderer, m)
				}
			})
			var accepted [25]int // by second
			tick := time.NewTicker(20 * time.Millisecond)
			for began, i := time.Now(), uint64(0); time.Since(began) < 25*time.Second; i++ {
				second := time.Since(began) / time.Second
				if tx := c.key.SignTx(c.genesis.ID(), block.TxFields{Nonce: i, Expiry: 5000, Payload: make([]byte, 4000)}); honest.submit(tx).Status == mempool.Accepted {
					accepted[second]++
				}
				<-tick.C
			}
			t.Logf("hidden %v: accepted of 50 a second: %v", isHidden, accepted)
			if accepted[22]+accepted[23]+accepted[24] < 140 {
				t.Errorf("the peer accepts only %.0f bytes a second", honest.driver.IntakeRate())
			}
		})
	}
}
