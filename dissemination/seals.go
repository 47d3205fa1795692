package dissemination

import (
	"fmt"
	"math/bits"
	"time"

	"grapevine/block"
	"grapevine/block/sig"
	"grapevine/chain"
	"grapevine/dissemination/message"
	"grapevine/internal/dissemination/finality"
	"grapevine/p2p/wire"
)

// onSeal verifies a seal by the rules at the height that its sender claims. If blocks below that height are missing,
// they may change the orderers, and a seal by other ones is ignored.
func (d *Driver) onSeal(from wire.PeerID, m *message.Seal) error {
	state := d.cfg.Ledger.State()
	tip := state.Tip.Height
	isWanted := finality.Wants(tip, m.Height) || finality.WantsAhead(tip, d.Progress().ChainHeight, d.view.lastVerified.Load(), m.Height)
	if !isWanted || d.blocks.seal(m.Block) != nil {
		return nil
	}

	// With BFT a single signature is a partial seal, even where one orderer is left: a neighbour that lacks the closing
	// block may relay what a faulty orderer has signed by the former rules.
	rules, settled := state.RulesAt(m.Height)
	isPartial := rules.BFT && m.Seal.Kind == block.SealByOrderers && len(m.Seal.Signatures) == 1
	if isPartial {
		return d.onPartialSeal(from, m, rules)
	}

	own, hasBlock := d.view.otherBlock(m)
	if hasBlock {
		return nil
	}

	if err := verifySeal(rules, m); err != nil {
		if !settled {
			return nil // the seal may be valid by rules that this peer does not know yet
		}
		return err
	}

	claim := finality.Claim{Seal: m, Rules: rules.Number}
	d.post(func(l *loop, _ time.Time) { l.finality.OnSeal(from, claim, own) })
	return nil
}

// verifySeal returns an error unless a complete seal is valid by the rules.
func verifySeal(rules *chain.Rules, m *message.Seal) error {
	if !rules.NeedsSeal() && m.Seal.Kind == block.SealByOrderers {
		return fmt.Errorf("%w: a seal at height %d, where one orderer signs", wire.ErrMalformed, m.Height)
	}
	return rules.VerifySeal(m.Block, m.Seal)
}

// onPartialSeal verifies a partial seal. It ignores one that is of no use, or whose block names other rules than those
// at the claimed height.
func (d *Driver) onPartialSeal(from wire.PeerID, m *message.Seal, rules *chain.Rules) error {
	b := d.blocks.get(m.Block)
	if b == nil || b.header.Params != rules.Number {
		return nil
	}

	// Signers has a bit for each orderer. In a partial seal only one is set.
	isRepeated := b.partial.Load()&m.Seal.Signers != 0
	if isRepeated {
		return nil
	}

	signer := bits.TrailingZeros64(m.Seal.Signers)
	isValid := signer < len(rules.Orderers) &&
		sig.Verify(rules.Orderers[signer], block.DomainSeal, rules.Network, m.Block[:], m.Seal.Signatures[0])
	if !isValid {
		return fmt.Errorf("partial seal of block %s: wrong signature of signer %d of %d orderers",
			m.Block.Short(), signer, len(rules.Orderers))
	}

	b.partial.Or(m.Seal.Signers)
	d.post(func(l *loop, _ time.Time) { l.finality.OnPartialSeal(from, m) })
	return nil
}

// otherBlock returns the ledger's block at the height of a seal, if that is not the sealed block. HasBlock means that
// it is.
func (v *chainView) otherBlock(m *message.Seal) (own *chain.SealedHeader, hasBlock bool) {
	own = v.sealedHeader(m.Height)
	if own != nil && own.Header.ID() == m.Block {
		return nil, true
	}
	return own, false
}

// sealedHeader returns the header at a height with its seal, which may be nil. If the ledger does not have them, it
// returns nil.
func (v *chainView) sealedHeader(height uint64) *chain.SealedHeader {
	s, err := v.cfg.Ledger.Seal(height)
	if err != nil {
		return nil // the block is above the tip or pruned, or the ledger has logged the error
	}
	h, err := v.cfg.Ledger.Header(height)
	if err != nil {
		return nil
	}
	return &chain.SealedHeader{SignedHeader: h, Seal: s}
}

// Seal appends a proposed block as soon as this peer has it, and sends its seal to other peers. The orderers of this
// network must have made the seal.
func (d *Driver) Seal(height uint64, id block.ID, s *block.Seal) {
	m := &message.Seal{Block: id, Height: height, Signatures: len(s.Signatures), Seal: s}
	own, _ := d.view.otherBlock(m)
	d.post(func(l *loop, _ time.Time) { l.finality.OwnSeal(m, own) })
}

// SendPartialSeal sends a seal that has only the signature of this peer's orderer to other peers. With those of a
// quorum of BFT they append the block.
func (d *Driver) SendPartialSeal(height uint64, id block.ID, s *block.Seal) {
	d.post(func(l *loop, _ time.Time) {
		l.core.PartlySealed("", &message.Seal{Block: id, Height: height, Signatures: 1, Seal: s})
	})
}
