package node_test

import (
	"testing"
	"testing/synctest"
	"time"
)

// Without a block_timeout a transaction waits for round trips only, and a dead peer changes nothing. An idle network makes no blocks.
func TestLargeBlocksFollowTransactionsAtOnce(t *testing.T) {
	for name, c := range map[string]struct {
		network func(*testing.T) *testNetwork
		trips   int // one way, from the request to all ledgers
	}{
		"solo": {func(t *testing.T) *testNetwork { return newTestNetwork(t, 4, nil) }, 2},
		"raft": {func(t *testing.T) *testNetwork { return newRaftNetwork(t, 4, 3) }, 6},
		"bft":  {func(t *testing.T) *testNetwork { return newBFTNetwork(t, 4, 3) }, 6},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := c.network(t)
				defer w.stop()
				w.awaitReady()
				w.commit(1, w.tx("first"), 10*time.Second)
				w.disconnect(3)
				const blocks = 30 // more than the orderer gets ahead of most peers
				most := time.Duration(c.trips+2) * time.Duration(w.latency.Load())
				for height := w.nodes[1].Tip().Height; height < blocks; height++ {
					w.submit(1, w.tx("next"))
					w.waitFor(most, "the next block is committed", func() bool { return w.nodes[1].Tip().Height > height })
				}
				time.Sleep(2 * time.Second) // virtual
				if got := w.nodes[0].Tip().Height; got != blocks {
					t.Errorf("the idle network is at height %d, want %d", got, blocks)
				}
			})
		})
	}
}
