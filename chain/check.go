package chain

import (
	"errors"
	"fmt"

	"grapevine/block"
	"grapevine/block/sig"
	"grapevine/genesis"
)

// ErrHeader means that no orderer of this network has signed the header, or that the header exceeds the limits. No
// honest peer relays such a header.
var ErrHeader = errors.New("not a header of this network")

// ErrSignature means that a transaction of a block has an invalid signature.
var ErrSignature = errors.New("wrong signature in a block")

// Verified tells Check which signatures of a block have been verified before. Check does not verify them again.
type Verified struct {
	// Header means that the header's signature has been verified, or that the header is not signed yet: an orderer
	// checks a draft before it signs the block.
	Header bool
	// Tx reports whether a transaction's signature has been verified. Nil means that none has been verified.
	Tx func(*block.Tx) bool
}

// Checked is a block that is valid by itself at its height. State.Apply checks what depends on the chain below it.
type Checked struct {
	Block *block.Block
	Seal  *block.Seal // verified; nil: none
	rules *Rules
}

// Check checks a block without the blocks below it: the header belongs to this network, is signed by one of its
// orderers, and commits to the body. The block is within the limits, the rules allow its senders, and all signatures
// are valid.
//
// ErrHeader and block.ErrRoot are the fault of the peer that sent the block. All other errors are the fault of the
// producer, which has signed an invalid block.
func (r *Rules) Check(b *block.Block, verified Verified) (*Checked, error) {
	return r.check(b, nil, verified)
}

// check is like Check for a block with a seal, which may be nil. It does not verify the seal.
func (r *Rules) check(b *block.Block, s *block.Seal, verified Verified) (*Checked, error) {
	if err := r.checkHeader(&b.SignedHeader, s, verified.Header); err != nil {
		return nil, err
	}
	if err := r.checkBody(b); err != nil {
		return nil, err
	}
	txs := b.Txs
	if verified.Tx != nil {
		txs = nil
		for _, t := range b.Txs {
			if !verified.Tx(t) {
				txs = append(txs, t)
			}
		}
	}
	if err := errors.Join(r.VerifyTxs(txs)...); err != nil {
		return nil, categorized{ErrSignature, err}
	}
	if b.Closing && len(txs) == 0 { // the sender's signature has been verified before, and the change perhaps not
		if _, err := r.after(b.Txs[0]); err != nil {
			return nil, categorized{ErrSignature, err}
		}
	}
	return &Checked{Block: b, rules: r}, nil
}

// checkBody does all checks of a block's transactions that need no signatures.
func (r *Rules) checkBody(b *block.Block) error {
	if err := b.Check(r.Network, r.Limits); err != nil {
		return err
	}
	for _, t := range b.Txs {
		if err := r.CheckSender(t); err != nil {
			return fmt.Errorf("block %s: %w", b.ID().Short(), err)
		}
	}
	return nil
}

// CheckHeader returns ErrHeader if no orderer of this network has signed the header, or if the header exceeds the
// limits.
func (r *Rules) CheckHeader(h *block.SignedHeader) error { return r.checkHeader(h, nil, false) }

func (r *Rules) checkHeader(h *block.SignedHeader, s *block.Seal, verified bool) error {
	err := h.Check(r.Network, r.Limits)
	if err == nil && h.Params != r.Number {
		err = fmt.Errorf("header at height %d follows the rules with number %d, the rules at this height have number %d", h.Height, h.Params, r.Number)
	}
	if err == nil {
		err = r.checkProducer(&h.Header, s)
	}
	if err == nil && !verified {
		err = sig.VerifyHeader(h)
	}
	if err != nil {
		return categorized{ErrHeader, err}
	}
	return nil
}

// VerifySigner returns an error if no orderer of this network has signed the header. It does not check anything else,
// so that the header may still be invalid.
func (r *Rules) VerifySigner(h *block.SignedHeader) error {
	if err := r.checkProducer(&h.Header, nil); err != nil {
		return err
	}
	return sig.VerifyHeader(h)
}

func (r *Rules) checkProducer(h *block.Header, s *block.Seal) error {
	switch {
	case h.Genesis != r.Network:
		return fmt.Errorf("header at height %d belongs to network %s, not %s", h.Height, h.Genesis.Short(), r.Network.Short())
	case !r.mayProduce(h, s):
		return fmt.Errorf("header at height %d is by %s, not by the orderer %s", h.Height, genesis.PeerID(h.Producer), r.OrdererIDs())
	}
	return nil
}

// categorized is an error that matches both errors, and has only the text of the embedded error.
type categorized struct {
	kind error
	error
}

func (e categorized) Unwrap() []error { return []error{e.kind, e.error} }

// Compact returns a copy whose block does not keep other memory alive: see block.Compact.
func (c *Checked) Compact() *Checked { return &Checked{c.Block.Compact(), c.Seal, c.rules} }

// CheckTrusted replaces Check if the caller has already verified the block and all signatures. It only checks that
// the body has the size that the header states, and is within the limits. Otherwise a ledger could not read the block
// again.
func (r *Rules) CheckTrusted(b *block.Block) (*Checked, error) {
	size, maxBytes := 0, r.Limits.MaxBodyBytes
	for _, t := range b.Txs {
		size += t.Size()
	}
	if b.Closing {
		maxBytes = block.MaxConfigTxBytes
	}
	switch {
	case b.Genesis != r.Network:
		return nil, refusal(b, ErrInvalid, "it belongs to network %s, not %s", b.Genesis.Short(), r.Network.Short())
	case len(b.Txs) != int(b.TxCount) || size != int(b.BodySize):
		return nil, refusal(b, ErrInvalid, "it has %d transactions of %d bytes, its header says %d of %d", len(b.Txs), size, b.TxCount, b.BodySize)
	case len(b.Txs) > r.Limits.MaxBlockTxs || size > maxBytes:
		return nil, refusal(b, ErrInvalid, "it has %d transactions of %d bytes, the network's limits are %d and %d", len(b.Txs), size, r.Limits.MaxBlockTxs, maxBytes)
	}
	return &Checked{Block: b, rules: r}, nil
}
