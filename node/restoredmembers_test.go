package node_test

import (
	"testing"
	"testing/synctest"
	"time"

	"grapevine/chain"
	"grapevine/node"
)

// The orderer's backup is older than the admission of three of the five members. The other founder has been down since then, and is started
// first, so that all peers run during the restore. As the manual says, the operator names a peer with the latest blocks.
func TestSoakOrdererIsRestoredWithFormerMembers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newTestNetwork(t, 2, func(_ int, c *node.Config) { home(t, c) })
		defer w.stop()
		w.commit(0, w.change(0, chain.Step{Action: chain.SetAdmission, Value: chain.AdmitMembers}, add(1)), time.Minute)
		time.Sleep(10 * time.Second) // time to save its neighbours
		w.stopNode(0)
		dir := backup(t, w.configs[0].Dir)
		w.restart(0, func(*node.Config) {})
		time.Sleep(time.Minute)
		w.stopNode(1)
		r := rules{testNetwork: w, height: 1, number: 1}
		r.change([]int{0}, add(2), add(3), add(4))
		r.commit(w.tx("with five members"), 0, w.join(0), w.join(0), w.join(0))
		time.Sleep(15 * time.Second)
		w.stopNode(0)
		w.restart(1, func(*node.Config) {})
		time.Sleep(time.Minute)
		w.restart(0, func(c *node.Config) { c.Dir, c.Bootstrap = dir, w.nodes[2].Addrs() })
		w.submit(0, w.tx("after the restore"))
		time.Sleep(time.Minute)
		tip := w.nodes[0].Tip()
		if b, err := w.nodes[2].Block(tip.Height); err != nil || b.ID() != tip.ID {
			t.Fatalf("the orderer has signed a second block at height %d; Ready: %v there, %v at a later member", tip.Height, w.nodes[0].Ready(), w.nodes[2].Ready())
		}
	})
}
