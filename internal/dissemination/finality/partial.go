package finality

import (
	"math/bits"
	"slices"

	"grapevine/block"
	"grapevine/dissemination/message"
	"grapevine/p2p/wire"
)

// An orderer of BFT sends its signature of a decided block to its neighbours as a partial seal, which has no other. So they have the seal
// one trip earlier than if the orderers collected it first. Partial seals are kept only with the unsealed blocks that this peer holds, and thus need
// no bound of their own.

// OnPartialSeal handles a neighbour's partial seal, whose signature the driver has verified by the rules that the block's header names.
func (c *Core) OnPartialSeal(from wire.PeerID, m *message.Seal) {
	i := slices.IndexFunc(c.held, func(x heldBlock) bool { return x.id == m.Block })
	if i < 0 || c.held[i].partial.Signers&m.Seal.Signers != 0 {
		return
	}
	b, proven := &c.held[i], *m
	r, _ := c.state().RulesAt(b.height)
	if c.headers[b.id].rules != r.Number {
		return
	}
	lower := bits.OnesCount64(b.partial.Signers & (m.Seal.Signers - 1))
	b.partial = block.Seal{
		Kind: block.SealByOrderers, Signers: b.partial.Signers | m.Seal.Signers,
		Signatures: slices.Insert(b.partial.Signatures, lower, m.Seal.Signatures[0]),
	}
	proven.Height = b.height
	c.emit(Partial{from, &proven})
	if len(b.partial.Signatures) == r.Threshold {
		c.finalize(from, &message.Seal{Block: b.id, Signatures: r.Threshold, Seal: new(b.partial)}, b.height)
	}
}
