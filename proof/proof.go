package proof

import (
	"errors"
	"fmt"

	"grapevine/block"
	"grapevine/block/sig"
	"grapevine/chain"
)

// Proof proves that a chain has a transaction.
type Proof struct {
	// Closing are the closing blocks below Head that lead to other rules, in ascending order. Those that only give an orderer a new life
	// (chain.RenewOrderer) are left out.
	Closing []chain.Sealed
	// Head is a block whose signatures prove the transaction's block. Its seal is nil if the producer's signature suffices.
	Head chain.SealedHeader
	// Below is the header of the transaction's block, and BlockPath its inclusion proof in the history of Head. Below is nil if Head is the
	// transaction's block.
	Below     *block.Header
	BlockPath []block.ID
	// Index is the index of the transaction in its block, and TxPath its inclusion proof there.
	Index  uint32
	TxPath []block.ID
	Tx     *block.Tx
}

// Block returns the header of the transaction's block.
func (p *Proof) Block() *block.Header {
	if p.Below != nil {
		return p.Below
	}
	return &p.Head.Header
}

// HeadHeight returns the height of the block that a proof should have as its head. The tip has the signatures of the current orderers,
// which prove more than those of former ones. But only headers of version 3 prove the blocks below them.
func HeadHeight(tip, h *block.Header) uint64 {
	if !h.HasHistory() {
		return h.Height
	}
	return tip.Height
}

// New returns the proof of the transaction with an index in a block. The snapshot ends with the head, and the state is that of the chain
// at the head or later. Node returns the hash of a node that chain.State.HistoryNodes has returned before.
func New(s *chain.State, from *chain.Snapshot, b *block.Block, index int, node func(level uint8, index uint64) (block.ID, error)) (*Proof, error) {
	p := &Proof{Head: from.Last, Index: uint32(index), TxPath: block.TxInclusionProof(index, b.TxIDs()), Tx: b.Txs[index]}
	for i, c := range from.Closing {
		later := p.Head.Params // the number of the rules at a later block, or at c itself if c is the head
		if i+1 < len(from.Closing) {
			later = from.Closing[i+1].Params
		}
		if c.Params != later {
			p.Closing = append(p.Closing, c)
		}
	}
	if b.Height == p.Head.Height {
		return p, nil
	}
	p.Below = &b.Header
	leaf, size, err := historyLeaf(s, b.Height, p.Head.Height)
	if err != nil {
		return nil, err
	}
	p.BlockPath, err = block.InclusionProof(leaf, size, node)
	return p, err
}

// historyLeaf returns the index of a block in the history of the head, and the size of this history.
func historyLeaf(s *chain.State, height, head uint64) (leaf, size uint64, err error) {
	first := max(1, s.UpgradedAt())
	if !s.Amendable() || height < first || height >= head {
		return 0, 0, fmt.Errorf("the history of the block at height %d does not have the block at height %d", head, height)
	}
	return height - first, head - first, nil
}

// Verify returns an error unless the proof is valid in a network. The argument is the state of the network at its genesis.
func (p *Proof) Verify(genesis *chain.State) error {
	s, err := skipClosing(genesis, p.Closing)
	if err != nil {
		return err
	}
	if err := p.verifyHead(s); err != nil {
		return fmt.Errorf("the block at height %d, which proves the others: %w", p.Head.Height, err)
	}
	b := p.Block()
	if p.Below != nil {
		leaf, size, err := historyLeaf(s, b.Height, p.Head.Height)
		if err == nil {
			err = block.VerifyInclusion(p.Head.History, b.ID(), leaf, size, p.BlockPath)
		}
		if err != nil {
			return fmt.Errorf("the transaction's block at height %d: %w", b.Height, err)
		}
	}
	if err := block.VerifyInclusion(b.TxRoot, p.Tx.ID(), uint64(p.Index), uint64(b.TxCount), p.TxPath); err != nil {
		return fmt.Errorf("transaction %s in the block at height %d: %w", p.Tx.ID().Short(), b.Height, err)
	}
	rules, _ := s.RulesAt(b.Height)
	if err := rules.CheckSender(p.Tx); errors.Is(err, block.ErrNotWriter) {
		return fmt.Errorf("the block at height %d is invalid: %w", b.Height, err)
	}
	return sig.VerifyTx(s.Rules().Network, p.Tx)
}

// skipClosing verifies the closing blocks of a proof, and returns the state after them.
func skipClosing(genesis *chain.State, closing []chain.Sealed) (*chain.State, error) {
	s := genesis
	for _, c := range closing {
		next, err := s.Skip(c)
		if err != nil {
			return nil, err
		}
		if next.Rules().Number == s.Rules().Number {
			return nil, fmt.Errorf("the closing block at height %d does not belong into a proof: it only gives an orderer a new life", c.Height)
		}
		s = next
	}
	return s, nil
}

// verifyHead verifies the head by the rules after the last closing block below it.
func (p *Proof) verifyHead(s *chain.State) error {
	r, h := s.Rules(), &p.Head
	switch {
	case h.Height <= s.Tip.Height || h.TimeNano <= s.Tip.TimeNano:
		return fmt.Errorf("it does not follow the closing block at height %d", s.Tip.Height)
	case h.Seal != nil:
		return h.VerifyWith(r)
	case r.NeedsSealFor(&h.Header):
		return fmt.Errorf("it has no seal, and %d orderers must sign it", r.Threshold)
	}
	return r.CheckHeader(&h.SignedHeader)
}
