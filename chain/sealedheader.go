package chain

import (
	"fmt"

	"grapevine/block"
)

// SealedHeader proves that a block is final, to a peer whose chain has another block at its height. Peers send it like Evidence.
type SealedHeader struct {
	block.SignedHeader
	Seal *block.Seal
}

const kindSealedHeader = 5

// Encode returns the canonical bytes.
func (s *SealedHeader) Encode() []byte {
	b := append([]byte{evidenceVersion, kindSealedHeader}, s.SignedHeader.Bytes()...)
	return append(b, s.Seal.Bytes()...)
}

// IsSealedHeader reports whether encoded evidence is a SealedHeader.
func IsSealedHeader(raw []byte) bool {
	return len(raw) > 1 && raw[0] == evidenceVersion && raw[1] == kindSealedHeader
}

// DecodeSealedHeader decodes all of raw, for which IsSealedHeader is true. It does not verify the seal.
func DecodeSealedHeader(raw []byte) (*SealedHeader, error) {
	h, rest, err := block.DecodeSignedHeaderPrefix(raw[2:])
	if err != nil {
		return nil, fmt.Errorf("sealed header: %w", err)
	}
	s, err := block.DecodeSeal(rest)
	if err != nil {
		return nil, fmt.Errorf("sealed header: %w", err)
	}
	return &SealedHeader{h, s}, nil
}

// VerifyWith returns an error unless the block is final by the rules at its height.
func (s *SealedHeader) VerifyWith(r *Rules) error {
	if err := r.checkHeader(&s.SignedHeader, s.Seal, false); err != nil {
		return err
	}
	return r.VerifySeal(s.Header.ID(), s.Seal)
}
