package node_test

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/block"
	"grapevine/chain"
	"grapevine/dissemination"
	"grapevine/node"
)

// A peer that is stopped for good, as when a cluster scales down, takes no acknowledged transaction with it.
func TestStoppedNodeLeavesNoTransactionBehind(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newTestNetwork(t, 3, nil)
		defer w.net.Close()
		defer w.stop()
		w.commit(2, w.tx("before"), time.Minute)
		first, last := w.tx("sent at once"), w.tx("waits for the next batch")
		w.submit(2, first)
		synctest.Wait()
		w.submit(2, last)
		w.processes[2].Cancel()
		synctest.Wait()
		if _, err := w.nodes[2].Submit(t.Context(), []*block.Tx{w.tx("too late")}); !errors.Is(err, dissemination.ErrStopped) {
			t.Errorf("a stopping node answers a submission with %v", err)
		}
		w.stopNode(2)
		w.waitFor(time.Minute, "the others have both transactions", func() bool {
			count := 0
			for height := uint64(2); height <= w.nodes[1].Tip().Height; height++ {
				if b, err := w.nodes[1].Block(height); err == nil {
					count += len(b.Txs)
				}
			}
			return count == 2
		})
	})
}

func TestNodeStopsSoonThoughNoBlockComes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newTestNetwork(t, 3, nil)
		defer w.net.Close()
		defer w.stop()
		w.commit(2, w.tx("before"), time.Minute)
		w.stopNode(0)
		w.submit(2, w.tx("waits for the orderer"))
		begun := time.Now()
		if w.stopNode(2); time.Since(begun) >= time.Second {
			t.Errorf("the node stops after %v", time.Since(begun))
		}
	})
}

// A leader that has nobody to hand over to does not wait.
func TestLargeLastOrdererStopsAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newTestNetwork(t, 3, func(i int, c *node.Config) {
			if c.Dir = t.TempDir(); i == 0 {
				home(t, c)
			}
		})
		defer w.net.Close()
		defer w.stop()
		w.commit(2, w.tx("by one orderer"), time.Minute)
		time.Sleep(15 * time.Second) // virtual: as peer chain submit does, let the new orderer catch up before a change names it
		w.commit(2, w.change(0, chain.Step{Action: chain.SetOrdererThreshold, Value: 2}, chain.Step{Action: chain.AddOrderer, Key: w.configs[1].Key.Public()}), time.Minute)
		w.commit(2, w.tx("by two"), time.Minute)
		leader := w.producer()
		w.stopNode(1 - leader)
		begun := time.Now()
		if w.stopNode(leader); time.Since(begun) > 200*time.Millisecond {
			t.Errorf("the leader stops after %v", time.Since(begun))
		}
	})
}
