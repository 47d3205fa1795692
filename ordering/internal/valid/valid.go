// Package valid has the type of the blocks for which an orderer may vote. Only a complete check makes one, so that no other block can
// reach a core.
package valid

import "grapevine/block"

// Checker returns an error unless a block is valid in every respect as the next block of the ledger: see ordering.ReplicaConfig.Check.
type Checker func(*block.Block) error

// Block is a block that a Checker has accepted. It stays valid, since its ID covers its parent, and thus the rules of its height.
type Block struct{ b *block.Block }

// Proposed checks a signed block.
func (check Checker) Proposed(b *block.Block) (*Block, error) {
	if err := check(b); err != nil {
		return nil, err
	}
	return &Block{b}, nil
}

// Draft checks an unsigned block of this orderer, and then signs it.
func (check Checker) Draft(b *block.Block, sign func(block.Header) block.SignedHeader) (*Block, error) {
	if err := check(b); err != nil {
		return nil, err
	}
	return &Block{b.WithHeader(sign(b.Header))}, nil
}

// Block returns the block, or nil if v is nil.
func (v *Block) Block() *block.Block {
	if v == nil {
		return nil
	}
	return v.b
}

// ValidHeader implements bft.Valid.
func (v *Block) ValidHeader() *block.Header { return &v.b.Header }
