package api

import (
	"context"
	"errors"

	"connectrpc.com/connect"

	"grapevine/api/apipb"
	"grapevine/block"
	"grapevine/chain"
	"grapevine/ledger"
	"grapevine/proof"
)

// GetTxProof implements apipbconnect.NodeHandler.
func (n *node) GetTxProof(ctx context.Context, req *connect.Request[apipb.GetTxProofRequest]) (*connect.Response[apipb.GetTxProofResponse], error) {
	place, err := n.placeOf(req.Msg.Id)
	if err != nil {
		return nil, err
	}
	state := n.cfg.Ledger.State()
	cost, err := n.proofCost(state, place.Height)
	if err != nil {
		return nil, err
	}

	yieldToSubmissions(ctx, cost)
	if err := budgetOf(ctx).acquireSoon(ctx, cost); err != nil {
		return nil, err
	}
	p, err := n.txProof(state, place)
	if err != nil {
		return nil, err
	}
	return connect.NewResponse(&apipb.GetTxProofResponse{Proof: p.Encode()}), nil
}

// placeOf finds the committed transaction with an ID, or with the prefix of one.
func (n *node) placeOf(text string) (ledger.Place, error) {
	id, err := n.completeID("transaction", text, n.cfg.Ledger.TxID)
	if err != nil {
		return ledger.Place{}, err
	}
	place, err := n.cfg.Ledger.FindTx(id)
	if errors.Is(err, ledger.ErrNotFound) {
		return ledger.Place{}, n.notCommitted(id)
	}
	return place, err
}

// notCommitted returns the error for the proof of a transaction that is in no block.
func (n *node) notCommitted(id block.ID) error {
	what := "transaction " + id.String()
	if _, pending := n.cfg.Pool.Get(id); pending {
		return connect.NewError(connect.CodeNotFound, errors.New(what+" is in the pool, and in no block yet: ask again when a block has it"))
	}
	return n.notInChain(what, what+" is neither in the chain nor in the pool")
}

// txProof returns the proof of the transaction at a place. The chain's tip may be later than that of the state.
func (n *node) txProof(state *chain.State, place ledger.Place) (*proof.Proof, error) {
	l := n.cfg.Ledger
	b, err := l.Block(place.Height)
	if errors.Is(err, ledger.ErrNotFound) {
		return nil, n.notFound(place.Height)
	}
	if err != nil {
		return nil, err
	}
	tip, err := l.Header(state.Tip.Height)
	if err != nil {
		return nil, err
	}
	from, err := l.Snapshot(proof.HeadHeight(&tip.Header, &b.Header))
	if err != nil {
		return nil, err
	}
	return proof.New(state, from, b, place.Index, l.HistoryNode)
}

// proofCost returns the maximum memory for a proof of a transaction in the block at a height.
func (n *node) proofCost(state *chain.State, height uint64) (int, error) {
	cost, err := n.answerCost(height, detail{txs: TxsNone, raw: true})
	if err != nil {
		return 0, err
	}
	closing, err := n.closingCost(state)
	return closing + cost, err
}

// closingCost returns the maximum memory for an answer with all closing blocks.
func (n *node) closingCost(state *chain.State) (cost int, err error) {
	for _, height := range state.ChangedAt() {
		h, err := n.cfg.Ledger.Header(height)
		if err != nil {
			return 0, err
		}
		cost += blockCost(&h.Header, detail{txs: TxsNone, raw: true}) - minAnswerCost
	}
	return cost, nil
}

// GetSnapshot implements apipbconnect.NodeHandler.
func (n *node) GetSnapshot(ctx context.Context, req *connect.Request[apipb.GetSnapshotRequest]) (*connect.Response[apipb.GetSnapshotResponse], error) {
	cost, err := n.closingCost(n.cfg.Ledger.State())
	if err != nil {
		return nil, err
	}

	yieldToSubmissions(ctx, cost)
	if err := budgetOf(ctx).acquireSoon(ctx, minAnswerCost+cost); err != nil {
		return nil, err
	}
	s, err := n.cfg.Ledger.Snapshot(req.Msg.Height)
	if errors.Is(err, ledger.ErrNotFound) {
		return nil, n.notFound(req.Msg.Height)
	}
	if err != nil {
		return nil, err
	}
	return connect.NewResponse(&apipb.GetSnapshotResponse{Snapshot: s.Encode()}), nil
}
