package dissemination

import (
	"strings"
	"testing"

	"grapevine/block"
	"grapevine/block/sig"
	"grapevine/chain"
	"grapevine/dissemination/message"
)

// replaceOrderer replaces the harness's orderer by a new key, in a closing block on the tip.
func (d *harness) replaceOrderer(tip block.Tip) (closing *block.Block, former sig.Key) {
	next := sig.NewKey([32]byte{7})
	closing = d.blockOn(tip, []*block.Tx{d.change(tip,
		chain.Step{Action: chain.AddOrderer, Key: next.Public()}, chain.Step{Action: chain.RemoveOrderer, Key: d.orderer.Public()})})
	former, d.orderer = d.orderer, next
	return closing, former
}

// A former orderer signs a block above the closing block that has removed it. A peer that receives this block first drops it
// when the closing block arrives, halts nowhere, and accepts the block of the new orderer.
func TestFormerOrdererHaltsNobody(t *testing.T) {
	for _, pulledBefore := range []bool{false, true} { // whether the new orderer's block has also arrived before the closing block
		runHarness(t, func(d *harness) {
			txs := d.txs(3)
			closing, former := d.replaceOrderer(d.ledger.Tip())
			valid := d.blockOn(closing.Tip(), txs[:1])
			stale := chain.AtGenesis(d.genesis).WithTip(closing.Tip())
			forged := block.New(former.SignHeader(stale.Draft(closing.TimeNano+5, former.Public(), txs[1:2])), txs[1:2])
			above := block.New(former.SignHeader(chain.AtGenesis(d.genesis).WithTip(forged.Tip()).Draft(closing.TimeNano+6, former.Public(), txs[2:])), txs[2:])
			d.receive("a", announce(forged, 0))
			d.receive("a", announce(above, 0))
			if pulledBefore {
				d.receive("b", announce(valid, 0))
			}
			d.receive("b", announce(closing, 0))
			if got := d.ledger.Tip(); got != closing.Tip() {
				t.Fatalf("the chain ends at height %d, want the closing block", got.Height)
			}
			d.receive("c", announce(valid, 0))
			if got := d.ledger.Tip(); got != valid.Tip() {
				t.Errorf("the chain ends at height %d with block %s, want the new orderer's block %s", got.Height, got.ID, valid.ID())
			}
			d.wantNoCharge()
			if err := d.driver.Halted(); err != nil {
				t.Error(err)
			}
		})
	}
}

// An orderer signs two blocks at a height. A peer that lacks the block below cannot know whether the orderer was removed in it,
// and halts as soon as it has that block.
func TestEquivocationAboveAMissingBlock(t *testing.T) {
	runHarness(t, func(d *harness) {
		txs := d.txs(3)
		first := d.block(txs[:1])
		d.receive("a", announce(d.blockOn(first.Tip(), txs[1:2]), 0))
		d.receive("b", announce(d.blockOn(first.Tip(), txs[2:]), 0))
		if err := d.driver.Halted(); err != nil {
			t.Fatalf("halted before the rules were known: %v", err)
		}
		sent := d.receive("c", announce(first, 0))
		if err := d.driver.Halted(); err == nil || !strings.Contains(err.Error(), "signed two blocks at height 2") {
			t.Errorf("the peer is halted by %v, want the two blocks", err)
		}
		if len(find[*message.Evidence](sent, "")) == 0 {
			t.Error("the evidence was sent to nobody")
		}
	})
}

// A closing block has a change that only a later release can decode. The peer appends nothing, charges nobody, halts nowhere, and says
// that its software is too old.
func TestChangeOfALaterRelease(t *testing.T) {
	runHarness(t, func(d *harness) {
		d.receive("a", announce(d.block([]*block.Tx{d.laterChange()}), 0))
		if err := d.driver.CatchupError(); err == nil || !strings.Contains(err.Error(), "update the software") {
			t.Errorf("the error is %v, want the remedy in it", err)
		}
		if err := d.driver.Halted(); err != nil || d.ledger.Tip().Height != 0 {
			t.Errorf("the peer is at height %d, halted by %v", d.ledger.Tip().Height, err)
		}
		d.wantNoCharge()
	})
}

// laterChange returns a change of the rules that only a later release can decode.
func (d *harness) laterChange() *block.Tx {
	payload := (&chain.SignedChange{}).Bytes()
	payload[4] = 9 // the version of the change
	return sig.NewKey([32]byte{4}).SignTx(d.genesis.ID(), block.TxFields{Kind: block.KindConfig, Expiry: block.ConfigExpiry, Payload: payload})
}

// One of several orderers cannot make a peer report that its software is too old. The peer does so when a quorum has sealed the block.
func TestOnlyAFinalBlockOutdatesTheSoftware(t *testing.T) {
	runHarness(t, func(d *harness) {
		set := d.severalOrderers()
		b := d.propose(set[0], d.laterChange())
		d.receive("a", announce(b, 0))
		if err := d.driver.CatchupError(); err != nil {
			t.Errorf("after a proposal: %v", err)
		}
		for i, seal := range []*block.Seal{nil, set.seal(b, 0).Seal, sealByAdministrator(set[0], b), set.seal(b, 0, 1, 2).Seal} {
			_, _ = d.driver.checkRangeBlock(block.AppendSeal(b.Bytes(), seal), b.Height)
			if err := d.driver.CatchupError(); (err != nil) != (i == 3) {
				t.Errorf("after seal %d the peer reports %v", i, err)
			}
		}
	})
}

// A peer does not report that its software is too old once its chain has another block at that height.
func TestAChangeOutsideTheChainOutdatesNothing(t *testing.T) {
	runHarness(t, func(d *harness) {
		b := d.block([]*block.Tx{d.laterChange()})
		closing, _ := d.replaceOrderer(d.ledger.Tip())
		for _, when := range []string{"before", "after"} {
			_, _ = d.driver.checkRangeBlock(b.Bytes(), b.Height)
			d.receive("a", announce(closing, 0))
			if err := d.driver.CatchupError(); err != nil || d.ledger.Tip() != closing.Tip() {
				t.Errorf("a block %s the replacement: the peer is at height %d, and reports %v", when, d.ledger.Tip().Height, err)
			}
		}
	})
}

// distantBlock returns a block of the harness's orderer at a height far above the tip.
func (d *harness) distantBlock(height uint64) *block.Block {
	tx := d.orderer.SignTx(d.genesis.ID(), block.TxFields{Expiry: height})
	return d.blockOn(block.Tip{Height: height - 1}, []*block.Tx{tx})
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
