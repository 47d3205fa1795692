package bft

import (
	"errors"
	"fmt"
	"math/bits"

	"grapevine/block"
)

// Decision returns the encoded Commit certificate of the state's block, or nil if the orderer has not decided.
func (s *State) Decision() []byte {
	if s.Decided == nil {
		return nil
	}
	return s.Decided.appendTo(nil)
}

// VerifyDecision returns an error unless the result of State.Decision shows that a quorum of the orderers has committed
// a block. Verify is as in Config.
func VerifyDecision(raw []byte, orderers []block.PublicKey, h *block.Header, verify func(block.PublicKey, *Vote, block.Signature) bool) error {
	r := reader{rest: raw}
	x := r.certificate()
	switch err := r.end(); {
	case err != nil:
		return fmt.Errorf("%w certificate: %w", block.ErrMalformed, err)
	case x == nil || len(x.Signatures) < block.Quorum(len(orderers)):
		return errors.New("the certificate has no quorum")
	case x.Block != h.ID():
		return errors.New("the certificate is that of another block")
	}

	v := Vote{Kind: Commit, Height: h.Height, Parent: h.Parent, Round: x.Round, Block: x.Block}
	signers := x.Signers
	for _, s := range x.Signatures {
		if i := bits.TrailingZeros64(signers); i >= len(orderers) || !verify(orderers[i], &v, s) {
			return errors.New("the certificate has an invalid signature")
		}
		signers &= signers - 1
	}
	return nil
}
