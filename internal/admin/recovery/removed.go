package recovery

import (
	"context"
	"slices"

	"grapevine/api"
	"grapevine/api/apipb"
	"grapevine/block"
	"grapevine/chain"
	"grapevine/internal/text/errkind"
)

// A recovery believes nothing that a removed orderer of BFT reports, so that it cannot prevent the recovery. A seal needs no belief.

// namedAsRemoved returns the orderers that the file or the options remove, if another member reports that the orderers use BFT.
func (c *coordinator) namedAsRemoved(ctx context.Context) []block.PublicKey {
	for _, m := range c.all {
		if slices.Contains(c.Removed, m.key) || slices.Contains(c.Ignored, m.key) {
			continue
		}
		limited, cancel := context.WithTimeout(ctx, maxAnswerTime)
		current, set, err := m.rules(limited)
		cancel()
		if err != nil || !current.BFT {
			continue
		}
		removed := c.Removed
		if r, err := readState(c.fileFor(set)); err == nil {
			removed = r.removed
		}
		if len(removed) > 0 && !slices.Contains(removed, m.key) {
			return removed
		}
	}
	return nil
}

// passOverRemoved passes over the orderers that the state removes, if they use BFT.
func (c *coordinator) passOverRemoved() error {
	if !c.current.BFT {
		return nil
	}
	return c.passOver(c.state.removed)
}

// passOver stops asking removed orderers for their reports.
func (c *coordinator) passOver(removed []block.PublicKey) error {
	isRemoved, hadInformants := func(m *member) bool { return slices.Contains(removed, m.key) }, len(c.informants) > 0
	c.removed = append(c.removed, c.all.without(func(m *member) bool { return !isRemoved(m) || slices.Contains(c.Ignored, m.key) })...)
	c.all, c.branch, c.informants = c.all.without(isRemoved), c.branch.without(isRemoved), c.informants.without(isRemoved)
	c.Ignored = slices.Concat(c.Ignored, removed)
	if hadInformants && len(c.informants) == 0 {
		return errkind.Usagef("--remove-orderer names all nodes whose reports count: add the address of another member to --api")
	}
	return nil
}

// sealedAtRemoved returns the blocks after a tip for which removed orderers show a valid seal. Any other answer ends an orderer's turn.
func (c *coordinator) sealedAtRemoved(ctx context.Context, tip block.Tip) (blocks []*block.Block) {
	for _, m := range c.removed {
		for b := m.sealedAfter(ctx, c.current.Rules, tip); b != nil; b = m.sealedAfter(ctx, c.current.Rules, tip) {
			if blocks, tip = append(blocks, b), b.Tip(); b.Closing {
				return blocks
			}
		}
	}
	return blocks
}

// sealedAfter returns the member's block after a tip, or nil unless that is valid and the orderers have sealed it.
func (m *member) sealedAfter(ctx context.Context, rules *chain.Rules, tip block.Tip) *block.Block {
	ctx, cancel := context.WithTimeout(ctx, maxAnswerTime)
	defer cancel()
	got, err := m.Block(ctx, &apipb.GetBlockRequest{Height: tip.Height + 1, Txs: api.TxsNone, Raw: true})
	if err != nil {
		return nil
	}
	b, seal, err := block.DecodeSealed(slices.Concat(got.Body.GetRaw(), got.Body.GetSeal()))
	if err != nil || seal == nil || seal.Kind != block.SealByOrderers || b.Params != rules.Number || b.CheckParent(tip) != nil {
		return nil
	}
	if _, err := rules.CheckSealed(b, seal, chain.Verified{}); err != nil {
		return nil
	}
	return b
}
