package node_test

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/block"
	"grapevine/block/sig"
	"grapevine/dissemination/message"
	"grapevine/node"
)

// floodingMember is the node that floods in these tests. The nodes before it are four correct orderers.
const floodingMember = 4

// newFloodedNetwork returns a full mesh on links of 10 Mbit/s, its leader, and the other orderers.
func newFloodedNetwork(t *testing.T, nodes int) (w *testNetwork, leader int, followers []int) {
	o, order := bftOrderers()
	w = newNetworkOnLinks(t, nodes, 10_000_000, o, func(int, *node.Config) {})
	w.awaitReady()
	w.commit(floodingMember, w.tx("the first"), time.Minute)
	time.Sleep(2 * time.Second) // virtual
	leader = w.producer()
	return w, leader, slices.DeleteFunc(order, func(i int) bool { return i == leader })
}

// floodTx returns a new transaction of one of the member's keys.
func (w *testNetwork) floodTx(sender, size int) []*block.Tx {
	w.nonce++
	key := sig.NewKey([32]byte{66, byte(sender)})
	return []*block.Tx{key.SignTx(w.genesis.ID(), block.TxFields{Nonce: w.nonce, Expiry: 5000, Payload: make([]byte, size)})}
}

// floodBesideClient calls flood every 100 ms for 10 s, while a client submits a transaction to a node each second.
func (w *testNetwork) floodBesideClient(entry int, flood func(step int)) {
	for step := range 100 {
		if flood(step); step%10 == 0 {
			w.submit(entry, w.tx("honest"))
		}
		time.Sleep(100 * time.Millisecond) // virtual
	}
}

// The member sends two followers 8 Mbit/s of transactions in all, and once a second a small one that names no orderer.
func TestSoakBFTFloodThroughFollowersForcesNoChange(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, leader, followers := newFloodedNetwork(t, 5)
		defer w.stop()
		member, route := w.nodes[floodingMember], []uint64{1} // the mark of a retry
		for _, n := range w.nodes[:floodingMember] {
			route = append(route, message.ShortPeerID(n.ID()))
		}
		slices.Sort(route)
		w.floodBesideClient(followers[0], func(step int) {
			small := w.floodTx(9, 10)
			for _, i := range followers[:2] {
				member.SendMessage(w.nodes[i].ID(), &message.Txs{Txs: w.floodTx(i, 50_000), Pushed: true, Orderers: route})
				if step%10 == 0 {
					member.SendMessage(w.nodes[i].ID(), &message.Txs{Txs: small, Pushed: true})
				}
			}
		})
		if changes := w.nodes[leader].ReplicaStatus().BFT.Changes; len(changes) > 0 {
			t.Errorf("correct leaders are replaced: %v", changes)
		}
	})
}

// Downlinks and the member's uplink have ten times the rate of the other uplinks. The member gives each orderer other transactions, more than
// the chain can carry. The first leader has no reason to doubt its links, and is replaced.
func TestLargeBFTLeaderCutsWhatItsUplinkDelivers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, _, followers := newFloodedNetwork(t, 6)
		defer w.stop()
		w.downlink = 10 * w.bandwidth
		for i := range w.nodes {
			if i == floodingMember {
				w.bandwidth = w.downlink
			}
			w.stopNode(i)
			w.restart(i, func(c *node.Config) { c.ListenPacket = w.linkConfig(i).ListenPacket })
			w.bandwidth = w.downlink / 10
			w.awaitReady()
		}
		w.commit(floodingMember, w.tx("after the restarts"), time.Minute)
		first := w.nodes[0].Tip().Height + 1
		w.floodBesideClient(followers[0], func(step int) {
			for i := 0; i < floodingMember && step < 20; i++ {
				for range 4 {
					w.nodes[floodingMember].SendMessage(w.nodes[i].ID(), &message.Txs{Txs: w.floodTx(i, 50_000), Pushed: true})
				}
			}
		})
		last := w.nodes[0].Tip().Height
		for height := first; height <= last; height++ {
			if b := w.blockAt(height); b.Producer != w.blockAt(height-1).Producer && b.BodySize > 240<<10 {
				t.Errorf("block %d is a leader's first, and has %d bytes, which it sends three times", height, b.BodySize)
			}
		}
		if last < first+4 {
			t.Errorf("the chain has only grown from %d to %d blocks", first-1, last)
		}
	})
}
