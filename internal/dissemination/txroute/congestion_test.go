package txroute

import (
	"testing"
	"time"

	"grapevine/block"
	"grapevine/dissemination/deadline"
	"grapevine/p2p/wire"
)

// Queues on most connections show that this peer's link is slow. Those on a few may be the neighbours' fault.
func TestPeerWithACongestedLinkRoutesForAWhile(t *testing.T) {
	for lastQueued, want := range map[wire.PeerID]Stats{"e": {Direct: 3}, "g": {Direct: 2, Routed: 1}} {
		path := func(id wire.PeerID) (p wire.Path) {
			if id <= lastQueued {
				p.QueueDelay = 3 * maxQueueDelay
			}
			return p
		}
		c, now := New(Config{Self: "a", MeshDegree: 3, Pending: func() []*block.Tx { return nil }, Path: path}, 1), time.Unix(1000, 0)
		c.SetOrderers(now, []wire.PeerID{"A"})
		for _, id := range "Abcdefghij" {
			c.PeerUp(now, wire.PeerID(id), true, delay)
		}
		for i, pause := range []time.Duration{time.Second, congestedFor, 0} {
			list := []*block.Tx{testTx(i, 250)}
			c.Submit(now, list)
			c.Tick(now)
			c.Committed(now, "A", uint64(i+1), list)
			for end := now.Add(pause); now.Before(end); now = now.Add(100 * ms) {
				if deadline.Due(c.Deadline(), now) {
					c.Tick(now)
				}
			}
		}
		if got := c.Stats(); got != want {
			t.Errorf("with queues to the neighbours up to %s the counts are %+v, want %+v", lastQueued, got, want)
		}
	}
}
