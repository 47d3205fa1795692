package dissemination

import (
	"testing"

	"grapevine/block"
	"grapevine/p2p/wire"
)

// The member of TestSoakFloodTakesOneShareOnEveryWay connects anew to each relay every 400 ms.
func TestSoakFloodTakesOneShareAcrossReconnections(t *testing.T) {
	sent := map[wire.PeerID]int{}
	runFlood(t, floodWay{isSparse: true, send: func(faulty, relay, orderer *member, txs []*block.Tx) {
		if sent[relay.id]++; sent[relay.id]%4 == 0 {
			relay.driver.PeerDown(faulty.id)
			faulty.connect(faulty, relay)
		}
		routeFlood(faulty, relay, orderer, txs)
	}})
}
