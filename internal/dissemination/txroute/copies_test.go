package txroute

import (
	"fmt"
	"testing"
	"time"

	"grapevine/block"
	"grapevine/p2p/wire"
)

// A neighbour routes one transaction with many false predecessors. The time to forget the copies must not grow with the
// square of their number, since the driver's loop waits meanwhile.
func BenchmarkForgetCopiesOfOneTx(b *testing.B) {
	for _, copies := range []int{5000, 40_000} {
		b.Run(fmt.Sprint(copies), func(b *testing.B) {
			for b.Loop() {
				c, now := New(Config{Self: "A", Pending: func() []*block.Tx { return nil }}, 1), time.Unix(1000, 0)
				c.SetOrderers(now, []wire.PeerID{"A"})
				c.PeerUp(now, "liar", true, delay)

				tx := testTx(1, 0)
				for i := range copies {
					c.OnRouted(now, "liar", toA, []*block.Tx{tx.WithPredecessor(block.ID{1, byte(i), byte(i >> 8)})})
				}
				c.Tick(now.Add(maxFlightAge + expiryStep))
			}
		})
	}
}
