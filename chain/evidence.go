package chain

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"

	"grapevine/block"
	"grapevine/coding"
	"grapevine/genesis"
)

// Evidence proves that an orderer broke the network's rules: by two signed headers at one height (equivocation), or by a signed
// block that is invalid in every chain. Anybody who knows the network's rules can verify it. The peer that reports it need not
// sign it.
//
// Its encoding has the kinds 1 to 4. Kind 5 is a SealedHeader, kind 6 a refutation, and kind 7 an inquiry.
//
// Evidence does not cover rules that depend on the chain: the parent, the parent's time, and transactions that were committed
// before. Peers that have the chain check these rules themselves.
type Evidence struct {
	// First and Second are the two headers of an equivocation. First has the lower ID. If the evidence is an invalid
	// block, First is its header and Second is nil.
	First  block.SignedHeader
	Second *block.SignedHeader
	// Txs are an invalid block's transactions.
	Txs []*block.Tx
	// Coded is the data of a malformed ID list, or of a malformed body if IsBody, with zeros to the end of the last
	// leaf. Nil for other evidence.
	Coded  []byte
	IsBody bool
}

const (
	evidenceVersion   = 1
	kindEquivocation  = 1
	kindInvalidBlock  = 2
	kindMalformedList = 3
	kindMalformedBody = 4
)

// Equivocation returns the evidence of two headers, given in any order.
func Equivocation(a, b block.SignedHeader) *Evidence {
	if !hasLowerID(&a, &b) {
		a, b = b, a
	}
	return &Evidence{First: a, Second: &b}
}

// MalformedPart returns the evidence of an ID list or a body that matches the root in the header, but is malformed.
func MalformedPart(h *block.SignedHeader, data []byte, isBody bool) *Evidence {
	e := &Evidence{First: *h, IsBody: isBody}
	g := e.geometry()
	e.Coded = append(make([]byte, 0, g.Data*g.Symbol), data...)[:g.Data*g.Symbol]
	return e
}

// geometry returns the geometry of the malformed part.
func (e *Evidence) geometry() coding.Geometry {
	if e.IsBody {
		return e.First.BodyGeometry()
	}
	return e.First.ListGeometry()
}

// InvalidBlock returns the evidence of a block that breaks a rule.
func InvalidBlock(b *block.Block) *Evidence { return &Evidence{First: b.SignedHeader, Txs: b.Txs} }

func hasLowerID(a, b *block.SignedHeader) bool {
	x, y := a.Header.ID(), b.Header.ID()
	return bytes.Compare(x[:], y[:]) < 0
}

// Height returns the height at which the orderer broke the rules.
func (e *Evidence) Height() uint64 { return e.First.Height }

// Encode returns the canonical bytes.
func (e *Evidence) Encode() []byte {
	if e.Second != nil {
		b := append([]byte{evidenceVersion, kindEquivocation}, e.First.Bytes()...)
		return append(b, e.Second.Bytes()...)
	}
	if e.Coded != nil {
		kind := byte(kindMalformedList)
		if e.IsBody {
			kind = kindMalformedBody
		}
		return append(append([]byte{evidenceVersion, kind}, e.First.Bytes()...), e.Coded...)
	}
	b := append([]byte{evidenceVersion, kindInvalidBlock}, e.First.Bytes()...)
	b = binary.BigEndian.AppendUint32(b, uint32(len(e.Txs)))
	for _, t := range e.Txs {
		b = append(b, t.Bytes()...)
	}
	return b
}

// DecodeEvidence decodes evidence from all of raw. The result refers to raw, which must not change afterwards. It does
// not verify the evidence.
func DecodeEvidence(raw []byte) (*Evidence, error) {
	if len(raw) < 2 {
		return nil, fmt.Errorf("%w evidence: %d bytes", block.ErrMalformed, len(raw))
	}
	if raw[0] != evidenceVersion {
		return nil, fmt.Errorf("%w evidence version %d: this software reads version %d: upgrade it", block.ErrUnsupported, raw[0], evidenceVersion)
	}
	first, rest, err := block.DecodeSignedHeaderPrefix(raw[2:])
	if err != nil {
		return nil, fmt.Errorf("evidence: %w", err)
	}
	switch raw[1] {
	case kindEquivocation:
		second, err := block.DecodeSignedHeader(rest)
		if err != nil {
			return nil, fmt.Errorf("evidence: %w", err)
		}
		if !hasLowerID(&first, &second) {
			return nil, fmt.Errorf("%w evidence: the headers are the same, or in the wrong order", block.ErrMalformed)
		}
		return &Evidence{First: first, Second: &second}, nil
	case kindInvalidBlock:
		if len(rest) < 4 {
			return nil, fmt.Errorf("%w evidence: %d bytes after the header, want at least 4", block.ErrMalformed, len(rest))
		}
		// The evidence has its own transaction count, since the count in the header may be wrong.
		body := rest[4:]
		txs, err := block.DecodeBody(&block.Header{TxCount: binary.BigEndian.Uint32(rest), BodySize: uint32(len(body))}, body)
		if err != nil {
			return nil, fmt.Errorf("evidence: %w", err)
		}
		return &Evidence{First: first, Txs: txs}, nil
	case kindMalformedList, kindMalformedBody:
		return &Evidence{First: first, Coded: rest, IsBody: raw[1] == kindMalformedBody}, nil
	}
	return nil, fmt.Errorf("%w evidence kind %d: want 1 to 4", block.ErrUnsupported, raw[1])
}

// Verify verifies the evidence for a network whose rules never change.
//
// Deprecated: use VerifyWith with the rules at the evidence's height.
func (e *Evidence) Verify(g *genesis.Genesis) error { return e.VerifyWith(FromGenesis(g)) }

// VerifyWith returns nil if the evidence proves that an orderer broke the rules r, which must be the rules at the
// evidence's height. Otherwise the error gives the reason why the evidence proves nothing.
func (e *Evidence) VerifyWith(r *Rules) error {
	if err := r.VerifySigner(&e.First); err != nil {
		return fmt.Errorf("evidence: %w", err)
	}
	if e.Second == nil {
		return e.verifyInvalidBlock(r)
	}
	if err := r.VerifySigner(e.Second); err != nil {
		return fmt.Errorf("evidence: %w", err)
	}
	switch {
	case e.First.Height != e.Second.Height:
		return fmt.Errorf("evidence: one header is at height %d, the other at %d", e.First.Height, e.Second.Height)
	case e.First.Header == e.Second.Header:
		return errors.New("evidence: both headers are the same")
	case e.First.Producer != e.Second.Producer:
		return errors.New("evidence: two orderers have signed a header each, and neither has signed two")
	}
	return nil
}

// verifyInvalidBlock verifies that a block is invalid. If the header does not commit to the transactions, they prove
// nothing against the orderer.
func (e *Evidence) verifyInvalidBlock(r *Rules) error {
	h := &e.First.Header
	if h.Check(r.Network, r.Limits) != nil {
		return nil
	}
	if e.Coded != nil {
		return e.verifyMalformedPart(r)
	}
	switch _, err := r.Check(block.New(e.First, e.Txs), Verified{Header: true}); {
	case errors.Is(err, block.ErrRoot):
		return fmt.Errorf("evidence: the header at height %d does not commit to these %d transactions", h.Height, len(e.Txs))
	case errors.Is(err, block.ErrUnsupported): // the block may be valid for a later release
		return fmt.Errorf("evidence: this software cannot judge the block at height %d: %w", h.Height, err)
	case err != nil:
		return nil
	}
	return fmt.Errorf("evidence: the block at height %d breaks no rule", h.Height)
}

// verifyMalformedPart verifies that an ID list or a body is malformed, and that its header is valid and commits to
// it.
func (e *Evidence) verifyMalformedPart(r *Rules) error {
	h := &e.First.Header
	if h.Coding == 0 {
		return fmt.Errorf("evidence: the header at height %d has no coding", h.Height)
	}
	geometry, root := e.geometry(), h.ShortHash
	if e.IsBody {
		root = h.ShardRoot
	}
	if len(e.Coded) != geometry.Data*geometry.Symbol || coding.New(geometry, e.Coded).Root() != root {
		return fmt.Errorf("evidence: the header at height %d does not commit to these %d bytes", h.Height, len(e.Coded))
	}
	if !e.IsBody {
		if _, err := h.DecodeList(e.Coded); err != nil {
			return nil
		}
	} else if txs, err := h.DecodePaddedBody(e.Coded); err != nil || r.checkBody(block.New(e.First, txs)) != nil {
		return nil
	}
	return fmt.Errorf("evidence: the block at height %d breaks no rule", h.Height)
}
