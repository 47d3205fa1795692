package dissemination

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"grapevine/block"
	"grapevine/block/sig"
	"grapevine/chain"
	"grapevine/dissemination/message"
	"grapevine/internal/dissemination/finality"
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

// A thief among the orderers proposes many blocks. The peer keeps one of them, halts nowhere, and appends the honest orderer's block.
func TestManyProposals(t *testing.T) {
	runHarness(t, func(d *harness) {
		set, txs := d.severalOrderers(), d.txs(30)
		for _, tx := range txs[1:] {
			d.receive("a", announce(d.propose(set[3], tx), 0))
		}
		invalid := d.propose(set[3], txs[1], txs[1])
		d.receive("b", announce(invalid, 0, 1))
		if n := len(d.driver.blocks.byID); n > 2 {
			t.Errorf("%d proposed blocks are kept", n)
		}
		honest := d.propose(set[0], txs[0])
		d.receive("b", set.seal(honest, 0, 1, 2))
		d.receive("b", announce(honest, 0))
		if d.ledger.Tip() != honest.Tip() {
			t.Errorf("the chain ends with %+v, want the honest orderer's block: halted by %v", d.ledger.Tip(), d.driver.Halted())
		}
		d.wantNoCharge()
	})
}

// An orderer gets a proposed block through the driver, asks for it if nobody sends it, and learns that it is invalid.
func TestProposedBlocksForAnOrderer(t *testing.T) {
	runHarness(t, func(d *harness) {
		set, txs := d.severalOrderers(), d.txs(3)
		b, invalid := d.propose(set[1], txs[0]), d.propose(set[1], txs[1], txs[1])
		got := make(chan error, 1)
		wait := func(want *block.Block) {
			go func() {
				b, err := d.driver.Proposed(d.t.Context(), &want.SignedHeader)
				if err == nil && b.ID() != want.ID() {
					err = errors.New("another block")
				}
				got <- err
			}()
		}
		wait(b)
		d.settle()
		d.receive("a", announce(b, 0))
		if err := <-got; err != nil {
			t.Error(err)
		}
		wait(invalid)
		d.settle()
		d.receive("a", announce(invalid, 0, 1))
		if err := <-got; !errors.Is(err, ErrInvalidProposal) {
			t.Errorf("the error for an invalid block is %v", err)
		}
		own := d.propose(set[3], txs[2])
		if err := d.driver.Spread(d.t.Context(), own); err != nil {
			t.Fatal(err)
		}
		if sent := find[*message.Announce](d.settle(), ""); len(sent) != 3 {
			t.Errorf("the orderer's own block was announced %d times, want to 3 neighbours", len(sent))
		}
		m := set.seal(own, 0, 1, 2)
		d.driver.Seal(own.Height, own.ID(), m.Seal)
		if sent := find[*message.Seal](d.settle(), ""); len(sent) != 3 {
			t.Errorf("the seal was sent %d times, want to 3 neighbours", len(sent))
		}
		if d.ledger.Tip() != own.Tip() {
			t.Errorf("the chain ends with %+v, want the own block", d.ledger.Tip())
		}
	})
}

// The blocks of later rounds displace an earlier one. Spread brings that one back, and does not repeat a block that is there.
func TestSpreadOfADisplacedBlock(t *testing.T) {
	runHarness(t, func(d *harness) {
		set, txs := d.severalOrderers(), d.txs(6)
		first, other := d.propose(set[0], txs[0]), d.connect(set[1])
		d.spread(first)
		for _, tx := range txs[1:] {
			b := d.propose(set[1], tx)
			endRound := d.await(b.ID())
			d.receive(other, announce(b, 0))
			endRound()
		}
		if d.driver.blocks.checked(first.ID()) != nil {
			t.Fatal("the first block was not displaced")
		}
		for _, want := range []int{1, 0} {
			if sent := find[*message.Announce](d.spread(first), ""); len(sent) != want {
				t.Errorf("the block was announced %d times, want %d", len(sent), want)
			}
		}
		if d.receive("b", set.seal(first, 0, 1, 2)); d.ledger.Tip() != first.Tip() {
			t.Errorf("the chain ends with %+v, want the first block", d.ledger.Tip())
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
