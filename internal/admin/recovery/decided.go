package recovery

import (
	"errors"
	"slices"

	"grapevine/block"
	"grapevine/block/sig"
	"grapevine/chain"
	"grapevine/genesis"
	"grapevine/internal/ordering/bft"
	"grapevine/internal/text/errkind"
)

// chooseDecided is Choose for BFT. It returns the block that the orderers have decided at the next height, if there is one: no other block
// can have a seal.
func chooseDecided(rules *chain.Rules, tip block.Tip, logs []Log) (chosen []*block.Block, err error) {
	faults := make([]error, len(logs))
	for i, l := range logs {
		at := slices.IndexFunc(l.Blocks, func(b *block.Block) bool { return b.ID() == l.SignedID })
		switch {
		case l.SignedHeight <= tip.Height:
		case at < 0:
			faults[i] = errors.New("it has not sent this block")
		case l.Blocks[at].Params != rules.Number: // no peer can append it, even with a seal; orderers of release 0.4.0 could decide such a block
		default:
			b := l.Blocks[at]
			if faults[i] = checkDecided(rules, tip, b, l.Certificate, logs); faults[i] != nil {
				continue
			}
			if chosen != nil && chosen[0].ID() != b.ID() {
				return nil, errkind.Refusedf("the orderers have decided two blocks at height %d, %s and %s, so a third of them or more are faulty: pass over those that report the wrong one with --ignore; %s reports the second", b.Height, chosen[0].ID().Short(), b.ID().Short(), genesis.PeerID(l.Orderer))
			}
			chosen = []*block.Block{b}
		}
	}
	for i, l := range logs {
		if faults[i] != nil && (chosen == nil || l.SignedHeight > chosen[0].Height) {
			return nil, errkind.Refusedf("orderer %s reports that it has signed block %s at height %d, which may have a seal, but %w. If a member has this block, add its address to --api. Otherwise %s", genesis.PeerID(l.Orderer), l.SignedID.Short(), l.SignedHeight, faults[i], ignoreAdvice([]block.PublicKey{l.Orderer}))
		}
	}
	return chosen, nil
}

// checkDecided returns an error unless a block is valid after a tip, and decided. A certificate shows that, and so does the word of more
// orderers than can be faulty.
func checkDecided(rules *chain.Rules, tip block.Tip, b *block.Block, certificate []byte, logs []Log) error {
	if _, err := rules.Check(b, chain.Verified{}); err != nil {
		return err
	}
	if err := b.CheckParent(tip); err != nil {
		return err
	}
	signers := slices.DeleteFunc(slices.Clone(logs), func(l Log) bool { return l.SignedID != b.ID() })
	switch {
	case 3*len(signers) >= len(rules.Orderers):
		return nil
	case len(certificate) == 0:
		return errors.New("its answer has no certificate. If it runs release 0.4.0, upgrade it, and repeat this command")
	}
	return bft.VerifyDecision(certificate, rules.Orderers, &b.Header, func(by block.PublicKey, v *bft.Vote, s block.Signature) bool {
		domain, content := v.Signed()
		return sig.Verify(by, domain, rules.Network, content, s)
	})
}
