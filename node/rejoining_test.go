package node_test

import (
	"testing"
	"testing/synctest"
	"time"
)

// An operator stops the next orderer as soon as the last one is ready.
func TestLargeOrdererIsReadyOnlyWhenItCanVote(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const origin = 4
		w, order := meshWithRules(t, 5, asItIs, spaceBlocks(200*time.Millisecond))
		defer w.stop()
		c := w.sequenceAt(origin, 40_000)
		stop := c.keepSending(1, 100*time.Millisecond)

		for _, i := range order {
			w.bounce(i, 4*time.Second) // for fewer blocks than a ready member may lack
			missed := w.nodes[origin].Tip().Height
			w.waitFor(10*time.Minute, "the orderer is ready", func() bool { return w.nodes[i].Ready() == nil })

			const underWay = 3 // two blocks, and one by which the neighbours may differ
			if height := w.nodes[i].Tip().Height; height+underWay < missed {
				t.Errorf("orderer %d is ready at height %d of %d", i, height, missed)
			}
		}
		stop()
		c.wantOrder()
	})
}
