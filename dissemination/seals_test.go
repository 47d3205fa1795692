package dissemination

import (
	"slices"
	"strings"
	"testing"
	"time"

	"grapevine/block"
	"grapevine/block/sig"
	"grapevine/chain"
	"grapevine/dissemination/message"
	"grapevine/internal/dissemination/finality"
	"grapevine/ledger"
	"grapevine/p2p"
	"grapevine/p2p/wire"
)

// orderers are the keys of a set of four orderers, of which three must sign.
type orderers []sig.Key

// severalOrderers makes the harness's network one with four orderers, by a closing block, which may have more steps. The last one leads.
func (d *harness) severalOrderers(more ...chain.Step) orderers {
	d.t.Helper()
	set := orderers{d.orderer}
	steps := []chain.Step{{Action: chain.SetOrdererThreshold, Value: 3}}
	for i := range byte(3) {
		set = append(set, sig.NewKey([32]byte{20 + i}))
		steps = append(steps, chain.Step{Action: chain.AddOrderer, Key: set[i+1].Public()})
	}
	tip := d.ledger.Tip()
	closing := d.blockOn(tip, []*block.Tx{d.change(tip, append(steps, more...)...)})
	d.receive("a", announce(closing, 0))
	if d.ledger.Tip() != closing.Tip() {
		d.t.Fatal("the closing block was not appended")
	}
	rules := d.ledger.State().Rules()
	slices.SortFunc(set, func(a, b sig.Key) int {
		return slices.Index(rules.Orderers, a.Public()) - slices.Index(rules.Orderers, b.Public())
	})
	d.lead(set[3])
	return set
}

// lead makes an orderer the leader, as if it had produced the last block, and returns its key.
func (d *harness) lead(key sig.Key) sig.Key {
	d.driver.inLoop(func(l *loop, _ time.Time) { l.finality.Restart(d.ledger.Tip().Height, key.Public()) })
	return key
}

// connect makes an orderer a neighbour.
func (d *harness) connect(key sig.Key) wire.PeerID {
	id := p2p.PeerIDFromKey(key.Public())
	d.driver.PeerUp(id, wire.Hello{Base: 1})
	d.settle()
	return id
}

// seal returns the seal of a block, signed by some of the orderers.
func (set orderers) seal(b *block.Block, signers ...int) *message.Seal {
	s := &block.Seal{Kind: block.SealByOrderers}
	id := b.ID()
	for _, i := range signers {
		s.Signers |= 1 << i
		s.Signatures = append(s.Signatures, set[i].Sign(block.DomainSeal, b.Genesis, id[:]))
	}
	return &message.Seal{Block: id, Height: b.Height, Signatures: len(signers), Seal: s}
}

// propose returns a block of one orderer on the tip.
func (d *harness) propose(key sig.Key, txs ...*block.Tx) *block.Block {
	d.orderer = key
	return d.blockOn(d.ledger.Tip(), txs)
}

// Several orderers propose a block at one height. The peer appends the one that is sealed, whether the seal or the block arrives first,
// and relays the seal once.
func TestSealedBlockIsAppended(t *testing.T) {
	runHarness(t, func(d *harness) {
		set, txs := d.severalOrderers(), d.txs(4)
		first, second, third := d.propose(set[0], txs[0]), d.propose(set[3], txs[1]), d.propose(set[3], txs[2])
		for _, b := range []*block.Block{first, second, third} {
			d.receive("a", announce(b, 0))
		}
		if d.ledger.Tip().Height != 1 {
			t.Fatal("a block without a seal was appended")
		}
		relayed := find[*message.Seal](d.receive("b", set.seal(second, 0, 2, 3)), "")
		if d.ledger.Tip() != second.Tip() {
			t.Fatalf("the chain ends with %+v, want the sealed block", d.ledger.Tip())
		}
		if len(relayed) == 0 || relayed[0].Seal == nil || relayed[0].Block != second.ID() {
			t.Errorf("the seal was relayed as %+v", relayed)
		}
		if again := find[*message.Seal](d.receive("c", set.seal(second, 0, 1, 2)), ""); len(again) > 0 {
			t.Errorf("another seal of the same block was relayed as %+v", again)
		}
		if n := len(d.driver.blocks.byID); n > 2 {
			t.Errorf("%d blocks are in the table, want only the last two of the chain", n)
		}

		late := d.propose(set[2], txs[3])
		d.receive("b", set.seal(late, 1, 2, 3)) // before the block
		d.receive("a", announce(late, 0))
		if d.ledger.Tip() != late.Tip() {
			t.Errorf("the chain ends with %+v, want the block that was sealed first", d.ledger.Tip())
		}
		if s, err := d.ledger.Seal(late.Height); err != nil || s == nil || d.ledger.State().Rules().VerifySeal(late.ID(), s) != nil {
			t.Errorf("the ledger has the seal %v: %v", s, err)
		}
		d.wantNoCharge()
		if err := d.driver.Halted(); err != nil {
			t.Error(err)
		}
		pulled := d.receive("c", &message.Pull{Tip: 1, Upto: 20})
		if seals := find[*message.Seal](pulled, "c"); len(seals) != 2 || seals[0].Seal == nil {
			t.Errorf("the answer to a pull has the seals %+v, want two", seals)
		}
	})
}

// The seal of a block arrives before that of its parent, as at a peer that has missed a message. Both blocks are appended as soon as the
// parent's seal is there.
func TestSealsInAnyOrder(t *testing.T) {
	runHarness(t, func(d *harness) {
		set, txs := d.severalOrderers(), d.txs(3)
		d.orderer = set[3]
		first := d.blockOn(d.ledger.Tip(), txs[:1])
		second := d.blockOn(first.Tip(), txs[1:2])
		third := d.blockOn(second.Tip(), txs[2:])
		for _, b := range []*block.Block{first, second, third} {
			d.receive("a", announce(b, 0))
		}
		d.receive("b", set.seal(third, 0, 1, 2))
		d.receive("b", set.seal(second, 0, 1, 2))
		d.receive("c", set.seal(first, 0, 2, 3))
		if d.ledger.Tip() != third.Tip() {
			t.Errorf("the chain ends with %+v, want the third block", d.ledger.Tip())
		}
		d.wantNoCharge()
	})
}

// A block with too few signatures is not appended, and the sender of a wrong seal is charged. Two sealed blocks at one height halt the
// peer, since no set of honest orderers makes them.
func TestWrongSeals(t *testing.T) {
	runHarness(t, func(d *harness) {
		set, txs := d.severalOrderers(), d.txs(3)
		first, second := d.propose(set[0], txs[0]), d.propose(set[1], txs[1])
		d.receive("a", announce(first, 0))
		d.receive("a", announce(second, 0))
		d.receive("b", set.seal(first, 0, 1))
		d.wantCharge("2 orderers have signed it, 3 must sign")
		forged := set.seal(first, 0, 1, 2)
		forged.Seal.Signatures[1][0]++
		d.receive("b", forged)
		d.wantCharge("wrong signature of orderer")
		if d.ledger.Tip().Height != 1 {
			t.Fatal("a block without a valid seal was appended")
		}
		d.receive("b", set.seal(first, 0, 1, 2))
		d.receive("c", set.seal(second, 0, 1, 3))
		if err := d.driver.Halted(); err == nil || !strings.Contains(err.Error(), "sealed two blocks") {
			t.Errorf("the peer is halted by %v, want the two seals", err)
		}
	})
}

// A seal does not sign the height of its block. A neighbour that forges the height halts nobody, and delays no block.
func TestSealWithForgedHeight(t *testing.T) {
	runHarness(t, func(d *harness) {
		set, txs := d.severalOrderers(), d.txs(3)
		first := d.propose(set[3], txs[0])
		d.receive("a", announce(first, 0))
		d.receive("a", set.seal(first, 0, 1, 2))
		second := d.blockOn(d.ledger.Tip(), txs[1:2])
		third := d.blockOn(second.Tip(), txs[2:])
		for _, forged := range []*message.Seal{set.seal(second, 0, 1, 2), set.seal(third, 0, 1, 2)} {
			forged.Height--
			d.receive("b", forged)
		}
		for _, b := range []*block.Block{second, third} {
			d.receive("a", announce(b, 0))
			d.receive("a", set.seal(b, 0, 1, 3))
		}
		if err := d.driver.Halted(); err != nil || d.ledger.Tip() != third.Tip() {
			t.Errorf("the chain ends with %+v, want the third block; halted by %v", d.ledger.Tip(), err)
		}
	})
}

// Catch-up brings a block with its seal while the peer has the same block as a proposed one, without the seal.
func TestSealFromCatchup(t *testing.T) {
	runHarness(t, func(d *harness) {
		set, txs := d.severalOrderers(), d.txs(1)
		b := d.propose(set[0], txs[0])
		d.receive("a", announce(b, 0))
		requests := find[*message.GetRange](d.receive("b", &message.Tip{Height: 100}), "b")
		if len(requests) != 1 || requests[0].From != b.Height {
			t.Fatalf("requested %+v, want the range from height %d", requests, b.Height)
		}
		raw := block.AppendSeal(b.Bytes(), set.seal(b, 0, 1, 2).Seal)
		d.receive("b", &message.Chunk{RequestID: requests[0].RequestID, Height: b.Height, Size: len(raw), Data: raw})
		if d.ledger.Tip() != b.Tip() {
			t.Errorf("the chain ends with %+v, want the block from catch-up", d.ledger.Tip())
		}
		served := find[*message.Chunk](d.receive("c", &message.GetRange{RequestID: 5, From: b.Height, Upto: b.Height, MaxBytes: 1 << 20}), "c")
		if len(served) == 0 || served[0].Size != len(raw) {
			t.Errorf("the block was served as %+v, want it with its seal", served)
		}
		d.wantNoCharge()
	})
}

// A neighbour sends a genuine seal with another height. Nobody halts, and the blocks at both heights are appended.
func TestSealWithAnotherHeight(t *testing.T) {
	runHarness(t, func(d *harness) {
		set, txs := d.severalOrderers(), d.txs(3)
		first := d.propose(set[3], txs[0])
		d.receive("a", announce(first, 0))
		genuine := set.seal(first, 0, 1, 2)
		for _, height := range []uint64{first.Height + 1, first.Height - 1, first.Height + 2} {
			wrong := *genuine
			wrong.Height = height
			d.receive("b", &wrong)
		}
		d.receive("c", genuine)
		for _, tx := range txs[1:] {
			b := d.propose(set[3], tx)
			d.receive("a", announce(b, 0))
			d.receive("c", set.seal(b, 0, 1, 2))
			if d.ledger.Tip() != b.Tip() {
				t.Fatalf("the chain ends with %+v, want block %d: halted by %v", d.ledger.Tip(), b.Height, d.driver.Halted())
			}
		}
	})
}

// A sealed block waits for its parent while seals of much later blocks arrive. It is appended when the parent arrives.
func TestSealOfAWaitingBlockIsKept(t *testing.T) {
	runHarness(t, func(d *harness) {
		set, txs := d.severalOrderers(), d.txs(2)
		d.orderer = set[3]
		first := d.blockOn(d.ledger.Tip(), txs[:1])
		second := d.blockOn(first.Tip(), txs[1:])
		d.receive("a", announce(second, 0))
		d.receive("b", set.seal(second, 0, 1, 2))
		for height := second.Height + 1; height < second.Height+2*finality.MaxAhead; height++ {
			m := set.seal(d.blockOn(block.Tip{Height: height - 1}, txs), 0, 1, 2)
			m.Height = second.Height + 1
			d.receive("b", m)
		}
		d.receive("a", announce(first, 0))
		d.receive("b", set.seal(first, 0, 1, 2))
		if d.ledger.Tip() != second.Tip() {
			t.Errorf("the chain ends with %+v, want the second block", d.ledger.Tip())
		}
	})
}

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

// The seal of the next block arrives before the block. A member repeats it with a height that this peer's ledger does not have (any more).
// The block is appended all the same.
func TestMemberCannotMakeAPeerForgetASeal(t *testing.T) {
	runNewcomer(t, func(d *harness, source *ledger.Ledger) {
		d.extend(source, 300)
		d.serve(d.meet("a", source), source)
		d.extend(source, 301)
		d.receive("a", sealMessage(source, 301, 301))
		d.receive("a", sealMessage(source, 301, 10))
		d.receive("a", sealMessage(source, 20, 10))
		b, _ := source.Block(301)
		d.receive("a", announce(b, 0))
		d.wantNoCharge()
		if d.ledger.Tip() != b.Tip() {
			t.Errorf("the chain ends at height %d, want 301", d.ledger.Tip().Height)
		}
	})
}

// A member repeats old seals with a height above the tip. The peer relays none of them.
func TestLargeOldSealsAreNotRelayed(t *testing.T) {
	runNewcomer(t, func(d *harness, source *ledger.Ledger) {
		d.extend(source, 900)
		d.serve(d.meet("a", source), source)
		d.meet("b", source)
		relayed := 0
		for height := uint64(7); height < 880; height++ {
			relayed += len(find[*message.Seal](d.receive("a", sealMessage(source, height, 932)), "b"))
		}
		d.wantNoCharge()
		if relayed > 0 {
			t.Errorf("%d old seals were relayed", relayed)
		}
	})
}
