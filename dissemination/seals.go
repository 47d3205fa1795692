package dissemination

import (
	"fmt"
	"time"

	"grapevine/block"
	"grapevine/chain"
	"grapevine/dissemination/message"
	"grapevine/internal/dissemination/finality"
	"grapevine/p2p/wire"
)

// onSeal verifies a seal by the rules at the height that its sender claims. If blocks below that height are missing, they may change the
// orderers, and a seal by other ones is ignored.
func (d *Driver) onSeal(from wire.PeerID, m *message.Seal) error {
	state := d.cfg.Ledger.State()
	if !finality.Wants(state.Tip.Height, m.Height) || d.blocks.seal(m.Block) != nil {
		return nil
	}
	own, hasBlock := d.otherBlock(m)
	if hasBlock {
		return nil
	}
	rules, settled := state.RulesAt(m.Height)
	var err error
	if !rules.NeedsSeal() && m.Seal.Kind == block.SealByOrderers {
		err = fmt.Errorf("%w: a seal at height %d, where one orderer signs", wire.ErrMalformed, m.Height)
	} else {
		err = rules.VerifySeal(m.Block, m.Seal)
	}
	switch {
	case err == nil:
		d.post(func(l *loop, _ time.Time) { l.finality.OnSeal(from, finality.Claim{Seal: m, Rules: rules.Number}, own) })
	case settled:
		return err
	}
	return nil
}

// otherBlock returns the ledger's block at the height of a seal, if that is not the sealed block. HasBlock means that it is.
func (d *Driver) otherBlock(m *message.Seal) (own *chain.SealedHeader, hasBlock bool) {
	own = d.sealedHeader(m.Height)
	if own != nil && own.Header.ID() == m.Block {
		return nil, true
	}
	return own, false
}

// sealedHeader returns the header at a height with its seal, which may be nil. If the ledger does not have them, it returns nil.
func (d *Driver) sealedHeader(height uint64) *chain.SealedHeader {
	if height > d.cfg.Ledger.Tip().Height {
		return nil
	}
	h, err := d.cfg.Ledger.Header(height)
	if err != nil {
		return nil // the block is pruned, or the ledger has logged the error
	}
	s, err := d.cfg.Ledger.Seal(height)
	if err != nil {
		return nil
	}
	return &chain.SealedHeader{SignedHeader: h, Seal: s}
}

// Seal appends a proposed block as soon as this peer has it, and sends its seal to other peers. The orderers of this network must
// have made the seal.
func (d *Driver) Seal(height uint64, id block.ID, s *block.Seal) {
	m := &message.Seal{Block: id, Height: height, Signatures: len(s.Signatures), Seal: s}
	own, _ := d.otherBlock(m)
	d.post(func(l *loop, _ time.Time) { l.finality.OwnSeal(m, own) })
}

// withSeal adds the seal to a block if the block needs one. An error means that the rules have changed since the block was queued.
func (d *Driver) withSeal(c *chain.Checked) (*chain.Checked, error) {
	if c.Seal != nil {
		return c, nil
	}
	if s := d.blocks.seal(c.Block.ID()); s != nil {
		return c.WithSeal(s)
	}
	if r, _ := d.cfg.Ledger.State().RulesAt(c.Block.Height); r.NeedsSeal() {
		return nil, fmt.Errorf("the seal of the block at height %d is missing", c.Block.Height)
	}
	return c, nil
}
