package txroute

import (
	"slices"
	"testing"
	"time"

	"grapevine/block"
)

// The leader has been away for long, and returns. The origin resends a transaction to it alone, and then routes the next one to all orderers.
// Another origin's transaction reaches the relay just before them.
func TestRelayKeepsTheOrderOfAResendAndALaterTx(t *testing.T) {
	for name, isBusy := range map[string]bool{"idle relay": false, "busy relay": true} {
		t.Run(name, func(t *testing.T) {
			n := newNet(t, "ar", "br", "rA", "rB")
			a, r := n.peers["a"], n.peers["r"]
			n.censors, n.losesGossip = true, true
			r.PeerDown(n.now, "A")
			n.peers["A"].PeerDown(n.now, "r")
			n.run(5 * time.Second)
			first := testTx(0, 250)
			pending := []*block.Tx{first}
			a.cfg.Pending = func() []*block.Tx { return pending }
			n.submit("a")
			n.run(30 * time.Second)
			r.PeerUp(n.now, "A", true, delay)
			n.peers["A"].PeerUp(n.now, "r", true, delay)
			for !a.table.reachesLeader() {
				n.run(ms)
			}
			second := testTx(1, 250)
			pending = append(pending, second)
			n.submit("a")
			n.run(delay - 2*ms)
			if isBusy { // the first one begins a pause, and the second one waits for its end
				all := r.table.shortIDs(r.table.all())
				r.OnRouted(n.now, "b", all, []*block.Tx{testTx(100, 250), testTx(101, 250), testTx(102, 250), testTx(103, 250)})
				n.run(ms)
				r.OnRouted(n.now, "b", all, []*block.Tx{testTx(104, 250)})
			}
			var order []uint64
			for range 200 {
				for _, fn := range n.events[n.now] { // one message at a time
					fn()
					for _, tx := range pending {
						if n.peers["A"].pool[tx.ID()] && !slices.Contains(order, tx.Nonce) {
							order = append(order, tx.Nonce)
						}
					}
				}
				delete(n.events, n.now)
				n.run(ms)
			}
			if !slices.Equal(order, []uint64{0, 1}) {
				t.Errorf("the leader gets the sender's transactions in the order %v", order)
			}
		})
	}
}
