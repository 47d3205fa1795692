package outcomes

import (
	"bytes"
	"context"
	"errors"
	"fmt"

	"grapevine/block"
	"grapevine/chain"
	"grapevine/internal/app/exchange"
	"grapevine/ledger"
	"grapevine/proof"
)

// The reasons for which a peer cannot prove a result, whatever the orderers answer.
var (
	ErrNoApplication = errors.New("this node has no application: ask a node with the setting app")
	ErrNoPayload     = errors.New("it is a change of the rules or a marker, and only a payload has a result")
	ErrContradicted  = errors.New("the orderers certify another outcome than this peer's application has: ask another peer")
)

// Prover makes result proofs, and verifies each before it returns it. It is safe for concurrent use.
type Prover struct {
	replica   Replica
	collector *Collector
	judge     *Judge
	worker    *exchange.Worker // not the signer's, so that clients do not delay other peers
}

// NewProver returns a prover. The judge is nil if there is no application.
func NewProver(replica Replica, collector *Collector, judge *Judge) *Prover {
	return &Prover{replica, collector, judge, exchange.NewWorker()}
}

// ProveState returns a proof of the state after a block. It needs no application at this peer.
func (p *Prover) ProveState(ctx context.Context, height uint64) (*proof.Result, error) {
	return p.prove(ctx, height, func(*proof.Result) error { return nil })
}

// ProveResult returns a proof of a transaction's result. It waits briefly for the execution of its block.
func (p *Prover) ProveResult(ctx context.Context, place ledger.Place) (*proof.Result, error) {
	if p.replica.App == nil {
		return nil, ErrNoApplication
	}

	waiting, cancel := context.WithTimeout(ctx, pollTimeout/2)
	defer cancel()
	if _, err := p.replica.App.Results(waiting, place.Height); err != nil { // the record may be too large to keep during the poll
		return nil, err
	}
	return p.prove(ctx, place.Height, func(r *proof.Result) error { return p.addResult(ctx, r, place.Index) })
}

// prove has a block certified, lets complete add to the proof, and verifies it.
func (p *Prover) prove(ctx context.Context, height uint64, complete func(*proof.Result) error) (*proof.Result, error) {
	l := p.replica.Ledger
	h, err := l.Header(height)
	if err != nil {
		return nil, err
	}
	if err := l.Await(ctx, height, nil); err != nil { // the ledger stores a block a moment before its state has it
		return nil, err
	}

	state := l.State()
	c, err := p.collector.certify(ctx, question{state.Rules(), height, h.Header.ID()})
	if err != nil {
		return nil, err
	}

	end, err := p.worker.Begin(ctx)
	if err != nil {
		return nil, err
	}
	defer end()

	r := &proof.Result{Header: h.Header, StateHash: c.outcome.State.Hash, ResultsRoot: c.outcome.Results, Signatures: c.signatures}
	if r.Closing, err = p.changesUpTo(state); err != nil {
		return nil, err
	}
	if err := complete(r); err != nil {
		return nil, err
	}
	if err := r.Verify(l.StartState()); err != nil {
		return nil, fmt.Errorf("this peer has made an invalid proof for block %d: %w", height, err)
	}
	return r, nil
}

// changesUpTo returns the closing blocks that lead to the rules of a state, without those that only give an orderer a new life.
func (p *Prover) changesUpTo(state *chain.State) ([]chain.Sealed, error) {
	snapshot, err := p.replica.Ledger.Snapshot(state.Tip.Height)
	if err != nil {
		return nil, err
	}

	var changes []chain.Sealed
	for _, c := range snapshot.Closing {
		if after, _ := state.RulesAt(c.Height + 1); after.Number != c.Params {
			changes = append(changes, c)
		}
	}
	return changes, nil
}

// addResult adds a transaction and its result. It copies both, so that the proof keeps neither block nor record in memory.
func (p *Prover) addResult(ctx context.Context, r *proof.Result, index int) error {
	e, err := p.replica.committed(ctx, r.Header.Height)
	if err != nil {
		return err
	}
	if e.outcome().Digest() != r.Digest() {
		p.judge.suspect(r.Header.Height)
		return ErrContradicted
	}
	tx := e.block.Txs[index]
	if tx.Kind != block.KindPayload {
		return ErrNoPayload
	}

	r.Index = uint32(index)
	r.Path = block.TxInclusionProof(index, e.leaves)
	for i, result := range e.record.Deterministic() {
		if i == r.Index {
			r.Code = result.Code
			r.Data = bytes.Clone(result.Data)
			break
		}
	}
	r.Tx, err = block.DecodeTx(bytes.Clone(tx.Bytes()))
	return err
}
