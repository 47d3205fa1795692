package node_test

import (
	"testing"
	"testing/synctest"
	"time"

	"grapevine/chain"
	"grapevine/node"
)

// All orderers but one are restored from their keys, without a flag. They take long to fetch an old change of the rules.
func TestSoakOrderersRestoredTogetherPassAnOldChange(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const orderers, intact = 4, 3
		o := raftOrdering(orderers)
		o.Type = "bft"
		w := newNetworkOnLinks(t, orderers, 500_000, o, func(int, *node.Config) {})
		defer w.stop()
		w.commitLarge(80)
		w.commit(0, w.change(0, chain.Step{Action: chain.SetMaxTxBytes, Value: 40_000}), time.Minute)
		changed := w.nodes[0].Tip().Height
		w.commitLarge(40)
		for i := range orderers {
			w.stopNode(i)
		}
		w.restart(intact, func(*node.Config) {})
		for i := range intact {
			w.restart(i, func(c *node.Config) { c.Dir, c.Bootstrap = t.TempDir(), w.nodes[intact].Addrs() })
		}
		w.submit(0, w.tx("pending"))
		w.waitFor(10*time.Minute, "an orderer has fetched the change", func() bool { return w.nodes[0].Tip().Height >= changed })
		w.wantNoFork(intact, 2*time.Minute)
	})
}
