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

// Four correct orderers and a member form a full mesh on links of 10 Mbit/s. The member sends two followers 8 Mbit/s of transactions in all,
// and once a second a small one that names no orderer. A client submits a transaction to one of these followers each second.
func TestLargeBFTFloodThroughFollowersForcesNoChange(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o, order := bftOrderers()
		w := newNetworkOnLinks(t, 5, 10_000_000, o, func(int, *node.Config) {})
		defer w.stop()
		w.awaitReady()
		w.commit(4, w.tx("the first"), time.Minute)
		time.Sleep(2 * time.Second)                // virtual
		leader, route := w.producer(), []uint64{1} // the mark of a retry
		followers := slices.DeleteFunc(slices.Clone(order), func(i int) bool { return i == leader })[:2]
		for _, i := range order {
			route = append(route, message.ShortPeerID(w.nodes[i].ID()))
		}
		slices.Sort(route)
		var nonce uint64
		tx := func(sender byte, size int) []*block.Tx {
			nonce++
			return []*block.Tx{sig.NewKey([32]byte{66, sender}).SignTx(w.genesis.ID(), block.TxFields{Nonce: nonce, Expiry: 5000, Payload: make([]byte, size)})}
		}
		waiting, worst := map[*block.Tx]time.Time{}, time.Duration(0)
		for step := range 150 {
			small := tx(9, 10)
			for _, i := range followers {
				w.nodes[4].SendMessage(w.nodes[i].ID(), &message.Txs{Txs: tx(byte(i), 50_000), Pushed: true, Orderers: route})
				if step%10 == 0 {
					w.nodes[4].SendMessage(w.nodes[i].ID(), &message.Txs{Txs: small, Pushed: true})
				}
			}
			if step%10 == 0 {
				honest := w.tx("honest")
				if v, err := w.nodes[followers[0]].Submit(t.Context(), []*block.Tx{honest}); err == nil && v[0].Err == nil {
					waiting[honest] = time.Now()
				}
			}
			time.Sleep(100 * time.Millisecond) // virtual
			for honest, since := range waiting {
				if worst = max(worst, time.Since(since)); w.committedEverywhere([]*block.Tx{honest}) {
					delete(waiting, honest)
				}
			}
		}
		t.Logf("height %d; %d honest transactions wait, the longest wait is %v", w.nodes[leader].Tip().Height, len(waiting), worst)
		if changes := w.nodes[leader].ReplicaStatus().BFT.Changes; len(changes) > 0 {
			t.Errorf("correct leaders are replaced: %v", changes)
		}
	})
}
