package node_test

import (
	"net"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/dissemination/message"
	"grapevine/internal/test/simlinks"
	"grapevine/node"
)

// wantServed checks that an idle network commits a transaction of a node's client, and accepts the next one.
func (w *testNetwork) wantServed(at int) {
	w.t.Helper()
	c := w.sequenceAt(at, 100)
	for want := 1; want <= 2; want++ {
		c.send(1)
		w.waitFor(time.Minute, "the transaction is committed", func() bool { return c.committed() == want })
	}
}

// Members behind firewalls start while others fill the uplinks of the hubs. Their clients come when all is idle.
func TestLargeEdgeThatStartsDuringAnOverloadIsServedLater(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const hubs, heavy, late = 4, 3, 2
		nodes := hubs + heavy + late
		w := openNodes(t, nodes, 3e6, func(i int, c *node.Config) { c.Bootstrap = c.Bootstrap[:min(i, hubs)] })
		w.partition.Store(new(behindFirewalls(hubs, nodes)))
		w.runAll()
		defer w.stop()
		w.awaitReady()
		time.Sleep(15 * time.Second) // virtual

		var stops []func()
		for i := range heavy {
			stops = append(stops, w.sequenceAt(hubs+i, 16_000).keepSending(2, 100*time.Millisecond))
		}
		for i := nodes - late; i < nodes; i++ {
			w.bounce(i, 500*time.Millisecond)
		}
		time.Sleep(5 * time.Second) // virtual
		for _, stop := range stops {
			stop()
		}

		time.Sleep(25 * time.Second) // virtual
		for i := nodes - late; i < nodes; i++ {
			w.wantServed(i)
		}
	})
}

// A member has two further identities that only it reaches, and says that it is busy. All others reach each other.
func TestLargeOneBusyMemberStopsNoOrigin(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const origin, liar, nodes = 4, 5, 8
		o, _ := bftOrderers()
		g := genesisOrderedBy(t, o)
		w := openNodes(t, nodes, usualLink, func(_ int, c *node.Config) { c.Genesis, c.NewChain = g, true })
		w.genesis = g
		w.partition.Store(new(func(from, to net.Addr) bool {
			a, b := simlinks.Host(from), simlinks.Host(to)
			return min(a, b) < liar && max(a, b) > liar
		}))
		w.runAll()
		defer w.stop()
		time.Sleep(30 * time.Second) // virtual

		for _, n := range w.nodes[:liar] {
			w.nodes[liar].SendMessage(n.ID(), &message.Relaying{Busy: true})
		}
		time.Sleep(time.Second) // virtual
		w.wantServed(origin)
	})
}
