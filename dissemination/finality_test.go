package dissemination

import (
	"testing"
	"time"

	"grapevine/block"
	"grapevine/block/sig"
	"grapevine/chain"
	"grapevine/dissemination/message"
	"grapevine/internal/dissemination/finality"
	"grapevine/ledger"
)

func sealMessage(l *ledger.Ledger, height, claimed uint64) *message.Seal {
	h, _ := l.Header(height)
	s, _ := l.Seal(height)
	return &message.Seal{Block: h.Header.ID(), Height: claimed, Signatures: len(s.Signatures), Seal: s}
}

// The first orderer signs a second block at height 1, when the network has four orderers. That halts nobody.
func TestFirstOrdererHaltsNobodyAfterItsTime(t *testing.T) {
	runHarness(t, func(d *harness) {
		first, start := d.orderer, d.ledger.Tip()
		set, txs := d.severalOrderers(), d.txs(3)
		b := d.propose(set[0], txs[0])
		d.receive("a", announce(b, 0))
		d.receive("a", set.seal(b, 0, 1, 2))
		d.orderer = first
		sent := d.receive("b", announce(d.blockOn(start, txs[1:2]), 0))
		if err := d.driver.Halted(); err != nil {
			t.Errorf("at height %d with four orderers: %v; evidence was sent to %d neighbours", d.ledger.Tip().Height, err, len(find[*message.Evidence](sent, "")))
		}
	})
}

// A halted peer has a proposed block without a seal. The administrators' recovery builds on this block. Its seal arrives before the block
// arrives again. The peer appends the block when it has both.
func TestSealedBlockIsAppendedAfterTheEndOfAHalt(t *testing.T) {
	runHarness(t, func(d *harness) {
		set, txs := d.severalOrderers(), d.txs(4)
		first, second := d.propose(set[0], txs[0]), d.propose(set[1], txs[1])
		d.receive("a", announce(first, 0))
		d.receive("a", announce(second, 0))
		d.receive("b", set.seal(first, 0, 1, 2))
		d.receive("c", set.seal(second, 0, 1, 3)) // halts
		unsealed := d.propose(set[0], txs[2])
		d.receive("a", announce(unsealed, 0))

		d.orderer = administrator
		closing := d.blockOn(unsealed.Tip(), []*block.Tx{d.change(unsealed.Tip(), chain.Step{Action: chain.AddOrderer, Key: sig.NewKey([32]byte{30}).Public()})})
		d.receive("a", &message.Evidence{Proof: (&chain.SealedHeader{SignedHeader: closing.SignedHeader, Seal: sealByAdministrator(administrator, closing)}).Encode()})
		if err := d.driver.Halted(); err != nil {
			t.Fatal(err)
		}
		d.receive("a", &message.Seal{Block: unsealed.ID(), Height: unsealed.Height, Signatures: 1, Seal: sealByAdministrator(administrator, unsealed)})
		d.receive("b", announce(unsealed, 0))
		if d.ledger.Tip() != unsealed.Tip() {
			t.Errorf("the chain ends with %+v, want the sealed block", d.ledger.Tip())
		}
	})
}

func sealByAdministrator(key sig.Key, b *block.Block) *block.Seal {
	id := b.ID()
	return &block.Seal{Kind: block.SealByAdministrators, Signers: 1, Signatures: []block.Signature{key.Sign(block.DomainAdministratorSeal, b.Genesis, id[:])}}
}

// The key of a former orderer makes evidence against itself, which a member sends.
func TestEvidenceAgainstAFormerOrdererHaltsNobody(t *testing.T) {
	runHarness(t, func(d *harness) {
		txs := d.txs(2)
		first, second, invalid := d.block(txs[:1]), d.block(txs[1:]), d.block([]*block.Tx{txs[0], txs[0]})
		closing, _ := d.replaceOrderer(d.ledger.Tip())
		d.receive("a", announce(closing, 0))
		for _, e := range []*chain.Evidence{chain.Equivocation(first.SignedHeader, second.SignedHeader), chain.InvalidBlock(invalid)} {
			sent := d.receive("b", &message.Evidence{Proof: e.Encode()})
			if err := d.driver.Halted(); err != nil || len(find[*message.Evidence](sent, "")) > 0 {
				t.Errorf("the peer is halted by %v, and has sent %v", err, sent)
			}
		}
		d.wantNoCharge()
	})
}

// The key of a former administrator seals a recovery at a height at which it was the administrator.
func TestFormerAdministratorHaltsNobody(t *testing.T) {
	runHarness(t, func(d *harness) {
		start, next := d.ledger.Tip(), sig.NewKey([32]byte{8}).Public()
		closing := d.block([]*block.Tx{d.change(start,
			chain.Step{Action: chain.AddAdministrator, Key: next}, chain.Step{Action: chain.RemoveAdministrator, Key: administrator.Public()})})
		d.receive("a", announce(closing, 0))
		d.orderer = administrator
		other := d.blockOn(start, []*block.Tx{d.change(start, chain.Step{Action: chain.AddOrderer, Key: next})})
		proof := &chain.SealedHeader{SignedHeader: other.SignedHeader, Seal: sealByAdministrator(administrator, other)}
		d.receive("b", &message.Evidence{Proof: proof.Encode()})
		if err := d.driver.Halted(); err != nil || d.ledger.Tip() != closing.Tip() {
			t.Errorf("the peer is at height %d, halted by %v", d.ledger.Tip().Height, err)
		}
	})
}

// A peer verifies the header of a former orderer just before it appends the closing block, and handles the header afterwards.
func TestHeaderVerifiedBeforeAChangeOfRules(t *testing.T) {
	runHarness(t, func(d *harness) {
		txs := d.txs(2)
		closing, former := d.replaceOrderer(d.ledger.Tip())
		stale := chain.AtGenesis(d.genesis).WithTip(closing.Tip())
		forged := announce(block.New(former.SignHeader(stale.Draft(closing.TimeNano+5, former.Public(), txs[:1])), txs[:1]), 0)
		m, err := message.Decoder{Limits: d.driver.limits()}.Decode(forged.Lane(), message.Encode(forged))
		if err != nil {
			t.Fatal(err)
		}
		d.receive("a", announce(closing, 0))
		d.driver.post(func(l *loop, now time.Time) { l.handleAnnounce(now, "b", m.(*message.Announce), true) })
		valid := d.blockOn(closing.Tip(), txs[1:])
		d.receive("a", announce(valid, 0))
		if err := d.driver.Halted(); err != nil || d.ledger.Tip() != valid.Tip() {
			t.Errorf("the peer is at height %d, halted by %v", d.ledger.Tip().Height, err)
		}
	})
}

// A faulty orderer fills the places for its proposals at a height. The peer still gets another one, if that is sealed or its orderer
// waits for it.
func TestProposalsDoNotKeepOutTheNeededOne(t *testing.T) {
	runHarness(t, func(d *harness) {
		set, txs := d.severalOrderers(), d.txs(10)
		for _, tx := range txs[2:] {
			d.receive("a", announce(d.propose(set[3], tx), 0))
		}
		wanted, sealed := d.propose(set[3], txs[0]), d.propose(set[3], txs[1])
		got := make(chan error, 1)
		go func() {
			_, err := d.driver.Proposed(d.t.Context(), &wanted.SignedHeader)
			got <- err
		}()
		time.Sleep(2 * finality.ProposalTimeout)
		d.receive("b", announce(wanted, 0))
		if len(got) == 0 || <-got != nil {
			t.Error("the orderer has not got the block for which it waits")
		}
		d.receive("b", set.seal(sealed, 0, 1, 3))
		d.receive("b", announce(sealed, 0))
		if d.ledger.Tip() != sealed.Tip() {
			t.Errorf("the chain ends with %+v, want the sealed block", d.ledger.Tip())
		}
	})
}

// A block is complete before the renewal below it is appended. Its seal arrives afterwards.
func TestProposalAboveARenewal(t *testing.T) {
	runHarness(t, func(d *harness) {
		set := d.severalOrderers()
		c := chain.SignedChange{Change: chain.Change{Rules: 1, Steps: []chain.Step{{Action: chain.RenewOrderer, Key: set[3].Public(), Value: uint64(time.Now().UnixNano())}}}}
		c.Sign(set[3], d.genesis.ID())
		renewal := d.propose(d.lead(set[0]), c.Tx(set[3], d.genesis.ID()))
		next := d.blockOn(renewal.Tip(), d.txs(1))
		d.receive("a", announce(renewal, 0))
		d.receive("a", announce(next, 0))
		d.receive("a", set.seal(renewal, 0, 1, 2))
		d.receive("a", set.seal(next, 0, 1, 2))
		if d.ledger.Tip() != next.Tip() {
			t.Errorf("the chain ends at height %d, want %d", d.ledger.Tip().Height, next.Height)
		}
	})
}

// An orderer signs a header by the old rules above a closing block. A neighbour that lacks the closing block cannot know that, and relays
// the header. It is not penalized.
func TestHeaderByEarlierRulesIsIgnored(t *testing.T) {
	runHarness(t, func(d *harness) {
		first := d.orderer
		d.severalOrderers()
		tip, txs := d.ledger.Tip(), d.txs(1)
		h := d.propose(first, txs...).Header
		h.Params--
		sent := d.receive("b", announce(block.New(first.SignHeader(h), txs), 0))
		d.wantNoCharge()
		if relayed := find[*message.Announce](sent, ""); len(relayed) > 0 || d.ledger.Tip() != tip {
			t.Errorf("the header was relayed %d times, and the chain ends at height %d", len(relayed), d.ledger.Tip().Height)
		}
	})
}

// A recovery abandons the last blocks of a lost orderer, and a later change makes the same key the orderer again. A member that replays
// the abandoned blocks as evidence cannot halt a peer.
func TestBlocksOfAnAbandonedBranchAreNoEvidence(t *testing.T) {
	for name, evidence := range map[string]func(abandoned, own *block.Block) *chain.Evidence{
		"invalid block": func(abandoned, _ *block.Block) *chain.Evidence { return chain.InvalidBlock(abandoned) },
		"equivocation": func(abandoned, own *block.Block) *chain.Evidence {
			return chain.Equivocation(abandoned.SignedHeader, own.SignedHeader)
		},
	} {
		runHarness(t, func(d *harness) {
			lost, branch := d.orderer, d.soloChain(10, 0)
			defer branch.Close()
			d.endHaltIn(d.ledger, 1)
			d.commitTo(d.ledger, d.change(d.ledger.Tip(), chain.Step{Action: chain.AddOrderer, Key: lost.Public()}, chain.Step{Action: chain.RemoveOrderer, Key: d.orderer.Public()}))
			d.orderer = lost
			for height := uint64(3); height <= 10; height++ { // either header may have the lower ID
				d.commitTo(d.ledger, d.txAt(height, height))
				abandoned, _ := branch.Block(height)
				own, _ := d.ledger.Block(height)
				d.receive("a", &message.Evidence{Proof: evidence(abandoned, own).Encode()})
			}
			if err := d.driver.Halted(); err != nil {
				t.Errorf("%s: %v", name, err)
			}
			d.wantNoCharge()
		})
	}
}
