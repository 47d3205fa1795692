package dissemination

import (
	"math"
	"testing"
	"time"

	"grapevine/block"
	"grapevine/block/sig"
	"grapevine/chain"
	"grapevine/dissemination/message"
)

// distantBlock returns a block of the harness's orderer at a height far above the tip.
func (d *harness) distantBlock(height uint64) *block.Block {
	tx := d.orderer.SignTx(d.genesis.ID(), block.TxFields{Expiry: height})
	return d.blockOn(block.Tip{Height: height - 1}, []*block.Tx{tx})
}

// A faulty orderer signs a header at a height that the chain never reaches. Peers soon compare their pools again, even if a member repeats
// the header.
func TestPoolsAreComparedAfterADistantHeader(t *testing.T) {
	runHarness(t, func(d *harness) {
		m := announce(d.distantBlock(1<<40), 0)
		d.receive("a", m)
		time.Sleep(time.Minute)
		d.receive("a", m)
		sent := d.receive("b", &message.Inventory{High: math.MaxUint64, Hashes: []uint64{1, 2}})
		if d.driver.HighestSigned() != 1<<40 || len(find[*message.Want](sent, "b")) != 1 {
			t.Errorf("the highest header is at height %d, and the peer sent %+v", d.driver.HighestSigned(), sent)
		}
	})
}

// The header of a removed orderer proves no height. Otherwise the next solo orderer would wait for that height for ever.
func TestHeaderOfARemovedOrdererProvesNoHeight(t *testing.T) {
	runHarness(t, func(d *harness) {
		d.receive("a", announce(d.distantBlock(1<<40), 0))
		change := func(steps ...chain.Step) uint64 {
			d.receive("a", announce(d.block([]*block.Tx{d.change(d.ledger.Tip(), steps...)}), 0))
			return d.driver.HighestSigned()
		}
		if height := change(chain.Step{Action: chain.SetMaxBlockTxs, Value: 100}); height != 1<<40 {
			t.Errorf("while the orderer remains, the highest header is at height %d", height)
		}
		height := change(chain.Step{Action: chain.AddOrderer, Key: sig.NewKey([32]byte{20}).Public()}, chain.Step{Action: chain.RemoveOrderer, Key: d.orderer.Public()})
		if tip := d.ledger.Tip().Height; tip != 2 || height > tip {
			t.Errorf("the tip has height %d, and the highest header %d", tip, height)
		}
	})
}
