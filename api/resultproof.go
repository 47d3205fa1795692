package api

import (
	"cmp"
	"context"
	"encoding/hex"
	"errors"
	"net/http"
	"slices"
	"time"

	"connectrpc.com/connect"

	"grapevine/api/apipb"
	"grapevine/genesis"
	"grapevine/internal/app/execution"
	"grapevine/internal/app/outcomes"
	"grapevine/ledger"
	"grapevine/proof"
)

const (
	// maxProving is the number of result proofs that are made at once. One address can have half of them.
	maxProving = outcomes.MaxCollections
	// resultProofTimeout limits the waits for a turn, for the application and for the orderers together.
	resultProofTimeout = 10 * time.Second
	// proofByteCost is the memory for each byte of a proof: decoded, encoded, and in the buffers for base64 and JSON.
	proofByteCost = 8
)

var errNoProver = errors.New("this node collects no signatures of results: ask another one")

// GetResultProof implements apipbconnect.NodeHandler.
func (n *node) GetResultProof(ctx context.Context, req *connect.Request[apipb.GetResultProofRequest]) (*connect.Response[apipb.GetResultProofResponse], error) {
	if n.cfg.ProveResult == nil {
		return nil, connect.NewError(connect.CodeFailedPrecondition, errNoProver)
	}
	place, err := n.placeOf(req.Msg.Id)
	if err != nil {
		return nil, err
	}

	_, raw, err := n.proveInTurn(ctx, func(ctx context.Context) (*proof.Result, error) { return n.cfg.ProveResult(ctx, place) })
	if err != nil {
		return nil, n.resultProofError(ctx, place.Height, err)
	}
	return connect.NewResponse(&apipb.GetResultProofResponse{ResultProof: raw}), nil
}

// GetCertificate implements apipbconnect.NodeHandler.
func (n *node) GetCertificate(ctx context.Context, req *connect.Request[apipb.GetCertificateRequest]) (*connect.Response[apipb.GetCertificateResponse], error) {
	if n.cfg.ProveState == nil {
		return nil, connect.NewError(connect.CodeFailedPrecondition, errNoProver)
	}
	height, err := n.resolveHeight(&apipb.GetBlockRequest{Height: req.Msg.Height, Id: req.Msg.Id})
	if err != nil {
		return nil, err
	}

	p, raw, err := n.proveInTurn(ctx, func(ctx context.Context) (*proof.Result, error) { return n.cfg.ProveState(ctx, height) })
	if err != nil {
		return nil, n.resultProofError(ctx, height, err)
	}

	res := &apipb.GetCertificateResponse{
		Height:      height,
		BlockId:     p.Header.ID().String(),
		AppHash:     hex.EncodeToString(p.StateHash),
		ResultsRoot: p.ResultsRoot.String(),
		Digest:      p.Digest().String(),
		Rules:       p.Rules(),
		ResultProof: raw,
	}
	for key := range p.Signatures {
		res.Signers = append(res.Signers, genesis.PeerID(key))
	}
	slices.Sort(res.Signers)
	return connect.NewResponse(res), nil
}

// proveInTurn makes a proof and encodes it. The turn bounds its memory until the request's budget does, so that a request that
// waits for orderers holds no memory that other answers need.
func (n *node) proveInTurn(ctx context.Context, prove func(context.Context) (*proof.Result, error)) (*proof.Result, []byte, error) {
	yieldToSubmissions(ctx, minAnswerCost)

	waiting, done, err := n.startWait(ctx, resultProofTimeout.Nanoseconds())
	if err != nil {
		return nil, nil, err
	}
	defer done()

	turn := n.proving.open(budgetOf(ctx).body.address)
	defer turn.release()
	if err := turn.acquire(waiting, 1); err != nil {
		return nil, nil, err
	}

	p, err := prove(waiting)
	if err != nil {
		return nil, nil, err
	}
	raw := p.Encode()
	return p, raw, budgetOf(ctx).acquireSoon(ctx, minAnswerCost+proofByteCost*len(raw))
}

// resultProofError gives an error the code that tells a client whether to wait, to ask another peer, or to give up.
func (n *node) resultProofError(ctx context.Context, height uint64, err error) error {
	noQuorum, lacksQuorum := errors.AsType[*outcomes.NoQuorumError](err)
	switch {
	case ctx.Err() != nil:
		return ctx.Err()
	case n.stopping.Err() != nil:
		return connect.NewError(connect.CodeUnavailable, errors.New("the node is stopping"))
	case errors.Is(err, context.DeadlineExceeded):
		return budgetOf(ctx).busyError("requests for result proofs")
	case errors.Is(err, ledger.ErrNotFound):
		return n.notFound(height)
	case errors.Is(err, execution.ErrUnknown):
		return connect.NewError(connect.CodeNotFound, err)
	case errors.Is(err, execution.ErrPending), lacksQuorum && noQuorum.IsTemporary():
		return connect.NewError(connect.CodeUnavailable, err)
	case lacksQuorum, errors.Is(err, outcomes.ErrNoApplication), errors.Is(err, outcomes.ErrContradicted), errors.Is(err, outcomes.ErrNoPayload):
		return connect.NewError(connect.CodeFailedPrecondition, err)
	}
	return err
}

// handleResultProofs registers the pages of GetResultProof and GetCertificate.
func (s *Server) handleResultProofs(mux *router, n *node) {
	mux.HandleFunc("GET /v1/txs/{id}/result-proof", page(s, func(ctx context.Context, r *http.Request) (*apipb.GetResultProofResponse, error) {
		return callMethod(ctx, n.GetResultProof, &apipb.GetResultProofRequest{Id: r.PathValue("id")}, checkQuery(r))
	}))
	mux.HandleFunc("GET /v1/blocks/{block}/certificate", page(s, func(ctx context.Context, r *http.Request) (*apipb.GetCertificateResponse, error) {
		named, err := blockRequest(r)
		req := &apipb.GetCertificateRequest{Height: named.GetHeight(), Id: named.GetId()}
		return callMethod(ctx, n.GetCertificate, req, cmp.Or(checkQuery(r), err))
	}))
}
