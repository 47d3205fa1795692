package adversary

import (
	"testing"

	"grapevine/block"
	"grapevine/block/sig"
	"grapevine/dissemination/message"
	"grapevine/genesis"
)

// All cases share a chain, which grows by thousands of blocks. A fixed expiry would make the later ones harmless.
func TestMaliciousTransactionsHaveTheExpiryOfTheirCase(t *testing.T) {
	h := &hostilePeer{genesis: new(genesis.Genesis), expiry: 90_000}
	for name, tx := range map[string]*block.Tx{
		"valid":   h.validTx(sig.Generate()),
		"wrong":   wrongBatch(h).(*message.Txs).Txs[0],
		"unasked": unasked(h).(*message.FetchReply).Txs[0],
	} {
		if tx.Expiry != h.expiry {
			t.Errorf("the %s transaction expires at %d, want %d", name, tx.Expiry, h.expiry)
		}
	}
}
