package dissemination

import (
	"math"
	"testing"
	"time"

	"grapevine/block"
	"grapevine/dissemination/message"
	"grapevine/p2p/wire"
)

// Six neighbours each answer one Want late, with a useless transaction every four seconds.
func TestLateAnswersCannotKeepTheTurn(t *testing.T) {
	runHarness(t, func(d *harness) {
		faulty := []wire.PeerID{"a", "b", "c", "d", "e", "f"}
		for _, p := range faulty[3:] {
			d.driver.PeerUp(p, wire.Hello{Base: 1})
		}
		offer := &message.Inventory{High: math.MaxUint64}
		for i := range uint64(1000) {
			offer.Hashes = append(offer.Hashes, i+1)
		}
		d.driver.PeerUp("honest", wire.Hello{Base: 1})
		for _, p := range faulty {
			d.receive(p, offer)
			time.Sleep(3 * time.Second) // virtual; the request times out
		}
		stale := &message.Txs{Txs: []*block.Tx{d.orderer.SignTx(d.genesis.ID(), block.TxFields{Expiry: 1 << 40})}}
		wants := 0
		for i := range 900 { // ten minutes
			sent := d.receive(faulty[i%len(faulty)], stale)
			if i >= 3 && i%3 == 0 {
				sent = append(sent, d.receive("honest", &message.Inventory{High: math.MaxUint64, Hashes: []uint64{7777}})...)
			}
			time.Sleep(700 * time.Millisecond) // virtual
			wants += len(find[*message.Want](append(sent, d.settle()...), "honest"))
		}
		if d.wantNoCharge(); wants == 0 {
			t.Error("the transaction that an honest neighbour offers is not requested for ten minutes")
		}
	})
}
