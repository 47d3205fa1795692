package txroute

import (
	"slices"
	"testing"
	"time"

	"grapevine/block"
	"grapevine/block/sig"
	"grapevine/dissemination/message"
	"grapevine/p2p/wire"
)

// An origin in a full mesh has no link to the leader, and only its retries get through. A neighbour that advertises a route connects
// again after each retry through the other one.
func TestNewConnectionDoesNotTakeOverATurn(t *testing.T) {
	undisturbed, disturbed := drainByRetries(false), drainByRetries(true)
	t.Logf("%v without new connections, %v with them", undisturbed, disturbed)
	if disturbed > 2*undisturbed {
		t.Error("a new connection takes the retries that follow a commit")
	}
}

// drainByRetries returns how long 5,000 transactions take, with a block every 100 ms.
func drainByRetries(reconnects bool) time.Duration {
	var pending, delivered []*block.Tx
	key := sig.NewKey([32]byte{1})
	for i := range uint64(5000) {
		pending = append(pending, key.SignTx(block.ID{}, block.TxFields{Nonce: i, Expiry: 10_000}))
	}
	start := time.Unix(1000, 0)
	c, now := New(Config{Self: "origin", Pending: func() []*block.Tx { return pending }}, 1), start
	connect := func() {
		c.PeerUp(now, "faulty", true, 0)
		c.OnRoutes(now, "faulty", &message.Routes{List: []message.Route{{Orderer: message.ShortPeerID("leader"), Hops: 1}}})
	}
	c.SetOrderers(now, []wire.PeerID{"leader"})
	c.SetMembers(now, 4)
	c.PeerUp(now, "honest", true, 0)
	connect()
	for height := uint64(1); height <= 10_000 && len(pending) > 0; height++ {
		now = now.Add(100 * time.Millisecond)
		pending = slices.DeleteFunc(slices.Clone(pending), func(t *block.Tx) bool { return slices.Contains(delivered, t) })
		c.Committed(now, "leader", height, delivered)
		c.Tick(now)
		delivered = nil
		for _, x := range c.Effects() {
			if s, ok := x.(Send); ok && s.To[0] == "honest" {
				if m, ok := s.Msg.(*message.Txs); ok && slices.Contains(m.Orderers, retryMark) {
					delivered = append(delivered, m.Txs...)
				}
			}
		}
		if reconnects && len(delivered) > 0 {
			c.PeerDown(now, "faulty")
			connect()
		}
	}
	return now.Sub(start)
}
