package node_test

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/block"
	"grapevine/node"
)

// orderedClient submits numbered transactions of one sender to one node.
type orderedClient struct {
	*testNetwork
	txs []*block.Tx
}

// send submits some requests of five transactions, 20 ms apart.
func (c *orderedClient) send(requests int) {
	for range requests {
		for range 5 {
			c.txs = append(c.txs, c.tx("in order"))
		}
		c.submit(1, c.txs[len(c.txs)-5:]...)
		time.Sleep(20 * time.Millisecond) // virtual
	}
}

// wantOrder waits until the orderer has committed all transactions, and checks their order.
func (c *orderedClient) wantOrder() {
	c.t.Helper()
	var nonces []uint64
	next := uint64(1)
	c.waitFor(time.Minute, "all transactions are committed", func() bool {
		for ; next <= c.nodes[0].Tip().Height; next++ {
			b, err := c.nodes[0].Block(next)
			if err != nil {
				c.t.Fatal(err)
			}
			for _, tx := range b.Txs {
				nonces = append(nonces, tx.Nonce)
			}
		}
		return len(nonces) == len(c.txs)
	})
	if !slices.IsSorted(nonces) {
		c.t.Errorf("the chain has the transactions in the order %v", nonces)
	}
}

// The orderer restarts, as in an upgrade, and misses a part of a sender's transactions.
func TestLargeSendersOrderSurvivesARestartOfTheOrderer(t *testing.T) {
	startOrderer := func(c *orderedClient) { c.restart(0, func(c *node.Config) { c.NewChain = false }) }
	for name, afterOutage := range map[string]func(c *orderedClient){
		"the client goes on": func(c *orderedClient) {
			startOrderer(c)
			c.send(50)
		},
		"only another peer has them": func(c *orderedClient) {
			c.stopNode(1)
			startOrderer(c)
		},
		"only the journal has them": func(c *orderedClient) {
			c.stopNode(1)
			c.stopNode(2)
			startOrderer(c)
			c.restart(1, func(*node.Config) {})
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := &orderedClient{testNetwork: newTestNetwork(t, 3, func(_ int, c *node.Config) { c.Dir, c.NewChain = t.TempDir(), true })}
				defer c.stop()
				c.send(2)
				c.wantOrder()
				c.stopNode(0)
				c.send(10)
				afterOutage(c)
				c.wantOrder()
			})
		})
	}
}
