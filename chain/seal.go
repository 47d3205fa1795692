package chain

import (
	"fmt"
	"math/bits"

	"grapevine/block"
	"grapevine/block/sig"
	"grapevine/genesis"
)

// NeedsSeal reports whether a block is final only with a seal. If the signature of one orderer suffices, the producer's
// signature in the header is enough.
func (r *Rules) NeedsSeal() bool { return r.Threshold > 1 }

// NeedsSealFor reports whether a block with this header is final only with a seal. A block by an administrator always is: see
// CheckSealed.
func (r *Rules) NeedsSealFor(h *block.Header) bool { return r.NeedsSeal() || r.IsRecovery(h) }

// IsRecovery reports whether a header is that of a closing block by an administrator who is no orderer. Only a seal of the
// administrators proves that the block is valid.
func (r *Rules) IsRecovery(h *block.Header) bool {
	return h.Closing && r.Amendable() && !r.IsOrderer(h.Producer) && r.IsAdministrator(h.Producer)
}

// Sealed is a block with its seal.
type Sealed struct {
	*block.Block
	Seal *block.Seal
}

// signersOf returns the keys that can sign a seal of a kind, in the order of the seal's bits, and how many of them must sign.
func (r *Rules) signersOf(k block.SealKind) (keys []block.PublicKey, threshold int, role string) {
	if k == block.SealByAdministrators {
		return r.Administrators, r.AdministratorThreshold, "administrator"
	}
	return r.Orderers, r.Threshold, "orderer"
}

// VerifySeal returns an error unless enough orderers, or enough administrators, have signed a block ID. All signatures in the seal
// must be valid.
func (r *Rules) VerifySeal(id block.ID, s *block.Seal) error {
	keys, threshold, role := r.signersOf(s.Kind)
	refuse := func(format string, args ...any) error {
		return fmt.Errorf("seal of kind %d of block %s: %w", s.Kind, id.Short(), fmt.Errorf(format, args...))
	}
	switch n := bits.OnesCount64(s.Signers); {
	case bits.Len64(s.Signers) > len(keys):
		return refuse("signer %d of %d %ss", bits.Len64(s.Signers)-1, len(keys), role)
	case n != len(s.Signatures):
		return refuse("%d signatures of %d signers", len(s.Signatures), n)
	case n < threshold:
		return refuse("%d %ss have signed it, %d must sign", n, role, threshold)
	}
	signers := make([]block.PublicKey, 0, len(s.Signatures))
	for i, key := range keys {
		if s.Signers>>i&1 == 1 {
			signers = append(signers, key)
		}
	}
	invalid := sig.VerifyAll(s.Kind.Domain(), r.Network, len(signers), func(i int) (block.PublicKey, []byte, block.Signature) {
		return signers[i], id[:], s.Signatures[i]
	})
	if len(invalid) > 0 {
		return refuse("wrong signature of %s %s", role, genesis.PeerID(signers[invalid[0]]))
	}
	return nil
}

// CheckSealed is like Check for a block with its seal, which it also verifies. With a seal of the administrators, the producer of a
// closing block can be an administrator: so a network goes on whose orderers are lost. A nil seal means that the block has none.
func (r *Rules) CheckSealed(b *block.Block, s *block.Seal, verified Verified) (*Checked, error) {
	c, err := r.check(b, s, verified)
	if err != nil || s == nil {
		return c, err
	}
	return c.WithSeal(s)
}

// mayProduce reports whether the owner of a key may have produced a block. The seal may be nil, and need not be verified.
func (r *Rules) mayProduce(h *block.Header, s *block.Seal) bool {
	isByAdministrators := s != nil && s.Kind == block.SealByAdministrators
	return r.IsOrderer(h.Producer) || (isByAdministrators && r.IsRecovery(h))
}

// WithSeal verifies a seal, and returns the block with it.
func (c *Checked) WithSeal(s *block.Seal) (*Checked, error) {
	if err := c.rules.VerifySeal(c.Block.ID(), s); err != nil {
		return nil, err
	}
	sealed := *c
	sealed.Seal = s
	return &sealed, nil
}

// CheckFinal returns an error if a block on top of the state is not final: it has no seal, and needs one.
func (s *State) CheckFinal(c *Checked) error {
	r := s.Rules()
	switch {
	case !r.NeedsSealFor(&c.Block.Header):
		return nil
	case c.Seal == nil:
		return refusal(c.Block, ErrInvalid, "it has no seal, and %d orderers must sign it", r.Threshold)
	case c.rules != r: // the seal was verified with older rules
		if err := r.VerifySeal(c.Block.ID(), c.Seal); err != nil {
			return refusal(c.Block, ErrInvalid, "%w", err)
		}
	}
	return nil
}
