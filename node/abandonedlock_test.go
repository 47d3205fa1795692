package node_test

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/node"
)

// Node 1 was appointed in a branch that a recovery leaves out. The recovered chain appoints it too.
func TestSoakAbandonedAppointmentHasARemedy(t *testing.T) {
	for _, c := range []struct{ before, signed int }{{1, 0}, {3, 0}, {3, 1}} {
		t.Run(fmt.Sprintf("%+v", c), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newTestNetwork(t, 4, func(_ int, c *node.Config) { home(t, c) })
				defer w.stop()
				w.commit(2, w.tx("first"), time.Minute)
				time.Sleep(15 * time.Second)
				w.stopNode(2)
				w.stopNode(3)
				r := rules{testNetwork: w, height: 1}
				for range c.before {
					r.commit(w.tx("abandoned"), 0, 1)
				}
				r.change([]int{0, 1}, addOrdererStep(1), removeOrdererStep(0))
				for range c.signed {
					r.commit(w.tx("abandoned"), 0, 1)
				}
				time.Sleep(time.Second)
				w.stopNode(0)
				w.stopAndLose(1, "ledger")
				w.restart(2, asBefore)
				w.restart(3, asBefore)
				time.Sleep(15 * time.Second)
				w.replaceLost(2, nil, addOrdererStep(2), removeOrdererStep(0))
				w.restart(1, func(c *node.Config) { c.Bootstrap, c.Trust = w.allButOrderer(1)[1:], w.nodes[2].Tip() })
				time.Sleep(time.Minute)
				r = rules{testNetwork: w, height: 2, number: 1}
				r.change([]int{2, 1, 3}, addOrdererStep(1), removeOrdererStep(2))
				time.Sleep(20 * time.Second)
				w.stopNode(1)
				w.restart(1, func(c *node.Config) { c.ResetLock, c.Alone = true, true })
				w.wantNextBlock(2, 1)
			})
		})
	}
}
