package abci

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"math"

	"grapevine/app"
	"grapevine/block"
	"grapevine/internal/app/abci/abcipb"
)

// An ABCI application may assume that it has accepted a block in ProcessProposal before it gets it in FinalizeBlock, and CometBFT's
// own examples panic otherwise. Here the block is already final, and any member can have put any payload into it. So the client leaves
// out what the application rejects. ProcessProposal must be deterministic, so every peer leaves out the same.

// rejected is the result of a transaction that was left out.
var rejected = app.Result{Code: math.MaxUint32, Log: "not executed: the application rejected it in ProcessProposal"}

// propose calls ProcessProposal, and reports whether the application accepts the block.
func (c *Client) propose(ctx context.Context, request message) (bool, error) {
	var accepted bool
	receive := func(_ int, m message) (err error) {
		accepted, err = decodeAcceptance(m)
		return err
	}
	if err := c.session.Load().consensus.call(ctx, processProposal, receive, request); err != nil {
		return false, err
	}
	return accepted, nil
}

// decodeAcceptance decodes the response to ProcessProposal.
func decodeAcceptance(m message) (accepted bool, _ error) {
	var response abcipb.ProcessProposalResponse
	if err := decode(m, &response); err != nil {
		return false, err
	}

	switch response.Status {
	case abcipb.ProcessProposalResponse_ACCEPT:
		return true, nil
	case abcipb.ProcessProposalResponse_REJECT:
		return false, nil
	}
	return false, fmt.Errorf("the status is %d: want ACCEPT or REJECT", response.Status)
}

// executeAcceptable executes a block that the application has rejected, without the transactions that cause this. If the others are
// not acceptable together, as can happen after a search by halves, it executes none.
func (c *Client) executeAcceptable(ctx context.Context, b app.Block) (app.Outcome, error) {
	all := make([]int, len(b.Txs))
	results := make([]app.Result, len(b.Txs))
	for i := range all {
		all[i], results[i] = i, rejected
	}
	search := c.searchByPrefix
	if c.Chain.skipsByHalves(b.Height) {
		search = c.bisect
	}
	acceptable, err := search(ctx, b, all)
	if err != nil {
		return app.Outcome{}, err
	}
	for _, indices := range [][]int{acceptable, nil} {
		part := partOf(b, indices)
		request := encodeBlock(part, false)
		accepted, err := c.propose(ctx, request)
		if err != nil {
			return app.Outcome{}, err
		}
		if accepted {
			outcome, err := c.finalizeMarked(ctx, part, request)
			for i, r := range outcome.Results {
				results[indices[i]] = r
			}
			return app.Outcome{Results: results, Hash: outcome.Hash, Details: outcome.Details}, err
		}
	}
	return app.Outcome{}, errors.New("ProcessProposal rejects even an empty block: an application that needs PrepareProposal or vote extensions cannot run here")
}

// bisect returns the indices of the acceptable transactions among rejected ones. It judges each half by itself. For n transactions it
// makes fewer than 2n calls, and sends each at most ⌈log₂ n⌉ times.
func (c *Client) bisect(ctx context.Context, b app.Block, indices []int) (acceptable []int, err error) {
	if len(indices) < 2 {
		return nil, nil
	}
	for _, half := range [][]int{indices[:len(indices)/2], indices[len(indices)/2:]} {
		accepted, err := c.propose(ctx, encodeBlock(partOf(b, half), false))
		if err == nil && !accepted {
			half, err = c.bisect(ctx, b, half)
		}
		if err != nil {
			return nil, err
		}
		acceptable = append(acceptable, half...)
	}
	return acceptable, nil
}

// partOf returns a block with some of b's transactions. It has another ID, since applications cache their work by it.
func partOf(b app.Block, indices []int) app.Block {
	txs, identity := make([]*block.Tx, len(indices)), append([]byte(nil), b.ID[:]...)
	for i, index := range indices {
		txs[i], identity = b.Txs[index], binary.BigEndian.AppendUint32(identity, uint32(index))
	}
	b.Txs, b.ID = txs, sha256.Sum256(identity)
	return b
}
