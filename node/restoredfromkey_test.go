package node_test

import (
	"testing"
	"testing/synctest"
	"time"

	"grapevine/node"
)

// The first peer of a network has no bootstrap peers. It is restored from its key while all peers run. A newcomer dials it before they do.
func TestSoakRestoredOrdererIsDialledByANewcomerFirst(t *testing.T) {
	for _, down := range []time.Duration{130 * time.Second, 620 * time.Second} {
		t.Run(down.String(), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newSoloNetwork(t, false)
				defer w.stop()
				w.commit(2, w.tx("first"), time.Minute)
				w.stopNode(0)
				time.Sleep(down)
				w.restart(0, func(c *node.Config) { c.Dir, c.ResetLock = t.TempDir(), true })
				defer w.claim(nodeKey(50), 1, 0, nil, 0)()
				w.submit(0, w.tx("pending"))
				w.wantNoFork(1, time.Minute)
			})
		})
	}
}
