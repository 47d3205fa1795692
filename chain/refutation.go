package chain

import (
	"bytes"

	"grapevine/block"
)

const (
	// kindRefutation is the kind of evidence that consists of a Snapshot. It shows a halted peer that the faulty orderer has been replaced.
	kindRefutation = 6
	// kindInquiry asks for a refutation, or for evidence if the receiver has another block at that height. It proves nothing by itself.
	kindInquiry = 7
)

// EncodeInquiry returns what a halted peer sends if it cannot send evidence: version and kind as in Evidence, then the header that has
// halted it. The signature matters only where peers use it to compare their chains.
func EncodeInquiry(h *block.SignedHeader) []byte {
	return append([]byte{evidenceVersion, kindInquiry}, h.Bytes()...)
}

// CutInquiry returns the input for block.DecodeSignedHeader, and reports whether raw begins like a result of EncodeInquiry.
func CutInquiry(raw []byte) (header []byte, ok bool) {
	return bytes.CutPrefix(raw, []byte{evidenceVersion, kindInquiry})
}

// EncodeRefutation returns the canonical bytes of the chain summary as an answer to evidence: version and kind as in Evidence, then those of
// Encode. The closing blocks that the halted peer knows, and renewals, may be left out.
func (s *Snapshot) EncodeRefutation() []byte {
	return append([]byte{evidenceVersion, kindRefutation}, s.Encode()...)
}

// CutRefutation returns the input for DecodeSnapshot, and reports whether raw begins like a result of EncodeRefutation.
func CutRefutation(raw []byte) (snapshot []byte, ok bool) {
	return bytes.CutPrefix(raw, []byte{evidenceVersion, kindRefutation})
}
