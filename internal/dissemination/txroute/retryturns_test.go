package txroute

import (
	"testing"
	"time"

	"grapevine/block"
	"grapevine/block/sig"
	"grapevine/dissemination/message"
	"grapevine/p2p/wire"
)

// An origin in a full mesh has no link to the leader. One of its two neighbours advertises a route before every other retry.
func TestAdvertisedRoutesDoNotTakeEveryRetry(t *testing.T) {
	pending := []*block.Tx{sig.NewKey([32]byte{1}).SignTx(block.ID{}, block.TxFields{Expiry: 10_000})}
	c, now := New(Config{Self: "origin", Pending: func() []*block.Tx { return pending }}, 1), time.Unix(1000, 0)
	c.SetOrderers(now, []wire.PeerID{"leader"})
	c.SetMembers(now, 4)
	c.PeerUp(now, "honest", true, 0)
	c.PeerUp(now, "faulty", true, 0)
	near := &message.Routes{List: []message.Route{{Orderer: message.ShortPeerID("leader"), Hops: 1}}}
	c.OnRoutes(now, "faulty", near)
	c.Submit(now, pending)
	retries := map[wire.PeerID]int{}
	for height := uint64(1); height <= 10_000; height++ {
		now = now.Add(100 * time.Millisecond)
		c.Committed(now, "leader", height, nil)
		c.Tick(now)
		for _, x := range c.Effects() {
			if s, ok := x.(Send); ok {
				if m, ok := s.Msg.(*message.Txs); ok && len(m.Orderers) > 0 && m.Orderers[0] == retryMark {
					retries[s.To[0]]++
					c.OnRoutes(now, "faulty", []*message.Routes{near, {}}[retries["faulty"]%2])
				}
			}
		}
	}
	if retries["honest"] < max(retries["faulty"]-1, 1) {
		t.Errorf("the retries of a whole lifetime went to %v", retries)
	}
}
