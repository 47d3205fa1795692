package node_test

import (
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"grapevine/block/sig"
	"grapevine/genesis"
)

// In a large permissioned network the orderer is connected only to some members. It signs as soon as these members
// have answered, and it has the member records of the others.
func TestLargeOrdererQuorumInLargePermissionedNetwork(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const peers, neighbours = 10, 4 // with up to 8 peers, all peers would be neighbours
		var keys []sig.Key
		var admitted []string
		for i := range peers {
			keys = append(keys, sig.NewKey([32]byte{1, byte(i)}))
			admitted = append(admitted, genesis.PeerID(keys[i].Public()))
		}
		g, err := genesis.New(genesis.Genesis{
			ChainID: "test", Ordering: genesis.Ordering{Type: "solo", Orderer: admitted[0]},
			Admission: genesis.Admission{Type: "list", Peers: admitted[1:]},
		})
		if err != nil {
			t.Fatal(err)
		}
		w := newEmptyNetwork(t, g, usualLink)
		orderer, reached := w.linkConfig(0).SourceIP.String(), map[string]bool{}
		for i := range neighbours {
			reached[w.linkConfig(i+1).SourceIP.String()] = true
		}
		partition := func(from, to net.Addr) bool {
			a, b := from.(*net.UDPAddr).IP.String(), to.(*net.UDPAddr).IP.String()
			return a == orderer && !reached[b] || b == orderer && !reached[a]
		}
		w.partition.Store(&partition)
		for i := range peers {
			c := w.linkConfig(i)
			c.Genesis, c.Key, c.Seed, c.Neighbours = g, keys[i], uint64(i+1), neighbours
			c.Logger, c.Registry = logger(t, i), prometheus.NewRegistry()
			if i == 0 {
				home(t, &c)
			} else {
				c.Bootstrap = w.nodes[min(1, i-1)].Addrs()
			}
			w.configs = append(w.configs, c)
			w.nodes = append(w.nodes, w.open(i))
			w.run(i)
		}
		defer w.stop()
		w.waitFor(time.Minute, "the orderer signs", func() bool { return w.nodes[0].Ready() == nil })
	})
}
