package dissemination

import (
	"grapevine/block"
	"grapevine/chain"
	"grapevine/p2p"
)

// CheckNext returns an error unless a block is valid as the next block of the ledger, but for its seal. It checks everything, by the
// rules of the block's height, wherever the block comes from. Only a draft of this peer may lack the signature of its header. A block
// that the ledger has is no error.
func (d *Driver) CheckNext(b *block.Block) (err error) {
	// Signatures and shards are expensive, and do not depend on the rules. So an earlier check of this very block is used. It names its
	// rules, and Prepare checks the block again if they have changed.
	c := d.blocks.checked(b.ID())
	if c == nil || c.Block != b || c.Seal != nil {
		isDraft := b.Signature == block.Signature{} && p2p.PeerIDFromKey(b.Producer) == d.cfg.Self
		rules, _ := d.cfg.Ledger.State().RulesAt(b.Height)
		if c, err = rules.Check(b, chain.Verified{Header: isDraft, Tx: d.inPool}); err != nil {
			return err
		}
	}
	_, err = d.cfg.Ledger.Prepare(c)
	return err
}
