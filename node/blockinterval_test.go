package node_test

import (
	"testing"
	"testing/synctest"
	"time"

	"grapevine/chain"
	"grapevine/genesis"
	"grapevine/node"
)

func spaceBlocks(interval time.Duration) chain.Step {
	return chain.Step{Action: chain.SetMinBlockInterval, Value: uint64(interval.Milliseconds())}
}

// The interval is the longest one, and so exceeds the time-outs after which a leader is replaced or a peer is not ready.
func TestLargeBlocksKeepTheLeastInterval(t *testing.T) {
	const interval = 10 * time.Second
	withEachOrdering(t, func(t *testing.T, o genesis.Ordering) {
		w := newNetworkOrderedBy(t, 5, o)
		defer w.stop()
		w.commit(4, w.change(0, spaceBlocks(interval), limitGas), time.Minute)
		first, leader := w.nodes[4].Tip().Height, w.producer()

		full := w.txsWithGas(w.sender, 3, blockGas)
		w.submit(4, full...)
		w.waitFor(3*interval+time.Second, "three full blocks have come", func() bool {
			for i, n := range w.nodes {
				if err := n.Ready(); err != nil || n.DegradedReason() != "" {
					t.Fatalf("node %d reports %v, %q", i, err, n.DegradedReason())
				}
			}
			return w.committedEverywhere(full)
		})
		for _, tx := range full {
			if w.blockAt(w.heightOf(tx)).Producer != nodeKey(leader).Public() {
				t.Error("the leader is replaced for keeping the interval")
			}
		}

		w.stopNode(leader)
		w.restart(leader, func(*node.Config) {})
		w.commit(4, w.tx("after a restart"), 2*interval)
		w.commit(4, w.change(1, spaceBlocks(0)), 2*interval)
		for height := first; height < w.nodes[0].Tip().Height; height++ {
			if gap := w.blockAt(height + 1).Time().Sub(w.blockAt(height).Time()); gap < interval {
				t.Errorf("block %d comes %v after its parent", height+1, gap)
			}
		}
		w.commit(4, w.tx("without the rule"), interval/2)
	})
}

func TestLargeOrderHoldsAcrossLeadersWithALeastInterval(t *testing.T) {
	synctest.Test(t, func(t *testing.T) { replaceLeadersUnderABacklog(t, limitGas, spaceBlocks(1500*time.Millisecond)) })
}

func TestLargeLeaderIsNotReplacedForABacklogOfSeveralIntervals(t *testing.T) {
	synctest.Test(t, func(t *testing.T) { keepLeaderUnderABacklog(t, 2, limitGas, spaceBlocks(3*time.Second)) })
}
