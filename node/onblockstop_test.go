package node_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/block"
	"grapevine/node"
)

// A stopping node waits for the running call of OnBlock, but does not deliver the backlog of blocks.
func TestNodeStopsThoughOnBlockIsBehind(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newTestNetwork(t, 1, func(_ int, c *node.Config) {
			c.OnBlock = func(context.Context, *block.Block) error { time.Sleep(time.Second); return nil }
		})
		defer w.stop()
		for range 20 {
			w.commit(0, w.tx("one"), time.Minute)
		}
		begun := time.Now()
		w.stopNode(0)
		if took := time.Since(begun); took > 2*time.Second {
			t.Errorf("the node has stopped after %v", took)
		}
	})
}
