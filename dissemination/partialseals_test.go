package dissemination

import (
	"testing"

	"grapevine/block"
	"grapevine/chain"
	"grapevine/dissemination/message"
	"grapevine/p2p"
	"grapevine/p2p/wire"
)

// A peer appends a block as soon as it has the signatures of a quorum, in any order. Repeated ones and those of other blocks do not count.
func TestSealIsAssembledFromPartialOnes(t *testing.T) {
	runHarness(t, func(d *harness) {
		set, txs := d.severalOrderers(toBFT), d.txs(2)
		b, declined := d.propose(set[3], txs[0]), d.propose(set[3], txs[1])
		d.receive("a", announce(b, 0))
		d.receive("a", announce(declined, 0))
		for _, m := range []*message.Seal{set.seal(b, 3), set.seal(b, 0), set.seal(b, 3), set.seal(declined, 1)} {
			d.receive("b", m)
		}
		if d.ledger.Tip() == b.Tip() {
			t.Fatal("a block with two signatures was appended")
		}
		lie := set.seal(b, 2)
		lie.Height += 5
		d.receive("c", lie)
		s, err := d.ledger.Seal(b.Height)
		if err != nil || d.ledger.Tip() != b.Tip() || s.Signers != 0b1101 {
			t.Errorf("the chain ends with %+v and the seal %+v, want the block with the signatures of orderers 0, 2 and 3: %v", d.ledger.Tip(), s, err)
		}
		d.wantNoCharge()
	})
}

func TestForgedPartialSealIsPenalized(t *testing.T) {
	for name, signers := range map[string]uint64{"of another orderer": 1 << 1, "of no orderer": 1 << 4} {
		t.Run(name, func(t *testing.T) {
			runHarness(t, func(d *harness) {
				set := d.severalOrderers(toBFT)
				b := d.propose(set[3], d.txs(1)...)
				d.receive("a", announce(b, 0))
				forged := set.seal(b, 0)
				forged.Seal.Signers = signers
				d.receive("b", forged)
				d.wantCharge("wrong signature")
				for i := range 3 {
					d.receive("c", set.seal(b, i))
				}
				if d.ledger.Tip() != b.Tip() {
					t.Error("a forged partial seal has kept the true ones from making the seal")
				}
			})
		})
	}
}

// An older peer would penalize a seal with too few signatures.
func TestPartialSealGoesToNoOlderPeer(t *testing.T) {
	runHarness(t, func(d *harness) {
		set := d.severalOrderers(toBFT)
		d.driver.PeerUp("old", wire.Hello{Base: 1, VersionHigh: p2p.VersionPartialSeals - 1})
		d.driver.PeerUp("new", wire.Hello{Base: 1, VersionHigh: p2p.VersionPartialSeals})
		b := d.propose(set[3], d.txs(1)...)
		d.receive("a", announce(b, 0))
		d.driver.SendPartialSeal(b.Height, b.ID(), set.seal(b, 0).Seal)
		if sent := d.settle(); len(find[*message.Seal](sent, "")) != 1 || len(find[*message.Seal](sent, "new")) != 1 {
			t.Errorf("the partial seal is sent as %+v, want it sent to the new peer alone", sent)
		}
	})
}

// A faulty leader signs a block on top of the one that leaves a single orderer, and sends its partial seal. A neighbour that lacks the
// closing block relays it.
func TestPartialSealOfFormerRulesIsNotPenalized(t *testing.T) {
	runHarness(t, func(d *harness) {
		set := d.severalOrderers(toBFT)
		var steps []chain.Step
		for _, key := range set[1:] {
			steps = append(steps, chain.Step{Action: chain.RemoveOrderer, Key: key.Public()})
		}
		closing := d.propose(set[3], d.change(d.ledger.Tip(), steps...))
		h := d.propose(set[3], d.txs(1)...).Header
		h.Height, h.Parent = closing.Height+1, closing.ID()
		d.receive("a", announce(closing, 0))
		if d.receive("a", set.seal(closing, 0, 1, 2)); d.ledger.Tip() != closing.Tip() {
			t.Fatal("the closing block was not appended")
		}
		d.receive("b", set.seal(block.New(set[3].SignHeader(h), nil), 3))
		d.wantNoCharge()
	})
}
