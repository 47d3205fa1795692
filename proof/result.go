package proof

import (
	"errors"
	"fmt"

	"grapevine/block"
	"grapevine/block/sig"
	"grapevine/chain"
	"grapevine/internal/app/certificate"
)

// Result proves what an application has made of a block: the hash of its state, and optionally the result of one transaction.
type Result struct {
	// Closing are the closing blocks that lead to the signers' rules, as in Proof. They may be above the block.
	Closing []chain.Sealed
	Header  block.Header
	// StateHash is the application's hash after the block, and ResultsRoot the Merkle root of its transactions' results.
	StateHash   []byte
	ResultsRoot block.ID
	// Signatures are those of a quorum of the orderers after the last closing block.
	Signatures map[block.PublicKey]block.Signature

	// Tx is a payload of the block. If it is nil, the proof covers only the state, and the fields below are zero.
	Tx *block.Tx
	// Index is its index in the block, and Path the inclusion proof of its result in ResultsRoot.
	Index uint32
	Path  []block.ID
	// Code and Data are its result. Data is also empty if it exceeded the limits in docs/spec/state.md.
	Code uint32
	Data []byte
}

// Rules returns the number of the rules whose orderers have signed. Former orderers can sign a false result for a real block,
// so a verifier that knows of later rules should require their number.
func (p *Result) Rules() uint32 { return uint32(len(p.Closing)) }

// Digest identifies the signed outcome. Every peer reports the same digest for the block, whichever orderers sign.
func (p *Result) Digest() block.ID { return p.outcome().Digest() }

func (p *Result) outcome() certificate.Outcome {
	state := certificate.State{Height: p.Header.Height, Block: p.Header.ID(), Hash: p.StateHash}
	return certificate.Outcome{State: state, Results: p.ResultsRoot}
}

// Verify returns an error unless the proof is valid in a network. The argument is the state of the network at its genesis.
func (p *Result) Verify(genesis *chain.State) error {
	if network := genesis.Rules().Network; p.Header.Genesis != network {
		return fmt.Errorf("its block is of the network with genesis %s: want %s", p.Header.Genesis, network)
	}
	s, err := skipClosing(genesis, p.Closing)
	if err != nil {
		return err
	}

	rulesOfBlock, _ := s.RulesAt(p.Header.Height)
	if rulesOfBlock.Number != p.Header.Params {
		return fmt.Errorf("block %d names the rules with number %d, and the closing blocks below it lead to number %d",
			p.Header.Height, p.Header.Params, rulesOfBlock.Number)
	}
	if err := p.verifySignatures(s.Rules()); err != nil {
		return fmt.Errorf("the outcome of block %d: %w", p.Header.Height, err)
	}

	if p.Tx == nil {
		return nil
	}
	if err := p.verifyTx(rulesOfBlock); err != nil {
		return fmt.Errorf("the result of transaction %s in block %d: %w", p.Tx.ID().Short(), p.Header.Height, err)
	}
	return nil
}

func (p *Result) verifySignatures(rules *chain.Rules) error {
	valid := certificate.Signatures{}
	certificate.OfOutcome(p.outcome()).Collect(rules, valid, p.Signatures)

	if invalid := len(p.Signatures) - len(valid); invalid > 0 {
		return fmt.Errorf("%d of its %d signatures are wrong, or not by orderers of the rules with number %d", invalid, len(p.Signatures), rules.Number)
	}
	if len(valid) < rules.Threshold {
		return fmt.Errorf("%d orderers have signed it, and %d must sign", len(valid), rules.Threshold)
	}
	return nil
}

func (p *Result) verifyTx(rules *chain.Rules) error {
	if p.Tx.Kind != block.KindPayload {
		return errors.New("only a payload has a result")
	}

	leaf := certificate.ResultID(p.Tx.ID(), p.Code, p.Data)
	if err := block.VerifyInclusion(p.ResultsRoot, leaf, uint64(p.Index), uint64(p.Header.TxCount), p.Path); err != nil {
		return err
	}
	if err := rules.CheckSender(p.Tx); err != nil {
		return err
	}
	return sig.VerifyTx(rules.Network, p.Tx)
}
