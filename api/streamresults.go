package api

import (
	"bytes"
	"cmp"
	"context"
	"fmt"

	"connectrpc.com/connect"

	"grapevine/api/apipb"
	"grapevine/block"
)

// reserve waits until the application has executed a block, if the stream has results, and then for a turn and the memory of
// the answer. It returns the size of the results' logs and data.
//
// It does not keep the results: no budget would count them during the wait for memory.
func (c *streamCursor) reserve(ctx context.Context, h *block.Header, d detail, beat func() error) (resultBytes int, err error) {
	cost := blockCost(h, d)
	if c.withResults {
		err := withHeartbeats(ctx, beat, func(ctx context.Context) (err error) {
			resultBytes, err = c.node.awaitExecution(ctx, h)
			return err
		})
		if err != nil {
			return 0, err
		}
		cost += int(h.TxCount)*resultCost + resultBytes*resultByteCost
	}

	// A stream that keeps up takes no turns. Its work follows the chain's, so they would only delay it.
	if isOnDisk := c.node.cfg.Ledger.Recent(h.Height) == nil; isOnDisk {
		yieldToSubmissions(ctx, cost)
	}
	return resultBytes, budgetOf(ctx).acquire(ctx, cost)
}

// awaitExecution waits until the application has executed a block, and returns the size of the results' logs and data.
func (n *node) awaitExecution(ctx context.Context, h *block.Header) (size int, err error) {
	results, err := n.cfg.App.Results(ctx, h.Height)
	switch {
	case err != nil:
		return 0, err
	case results.Execution == ExecutionPending:
		return 0, n.missingResults(h.Height, results)
	case results.Of == nil: // no error yet, since the stream's filter may skip the block
		return 0, nil
	}

	for i := range int(h.TxCount) {
		r := results.Of(i)
		size += len(r.Log) + len(r.Data)
	}
	return size, nil
}

// executedResults returns a result for each transaction of an executed block, and the hash of the state after it.
func (n *node) executedResults(ctx context.Context, h *block.Header) (list []*apipb.TxResult, hash []byte, err error) {
	results, err := n.cfg.App.Results(withoutWaiting(ctx), h.Height)
	if err != nil {
		return nil, nil, err
	}
	if results.Of == nil {
		return nil, nil, n.missingResults(h.Height, results)
	}

	for i := range int(h.TxCount) {
		r := results.Of(i)
		r.Data = bytes.Clone(r.Data) // or it would keep all that is stored about the block in memory
		list = append(list, r)
	}
	return list, results.Hash, nil
}

// missingResults returns the error that ends a stream at a block whose results the node cannot send.
func (n *node) missingResults(height uint64, results BlockResults) error {
	problem := n.cfg.App.Status().GetProblem()
	if results.Execution == ExecutionPending {
		return connect.NewError(connect.CodeUnavailable, fmt.Errorf("block %d is not executed, so try again or ask another node: %s",
			height, cmp.Or(problem, "the application was interrupted")))
	}
	return failedPrecondition("this node does not have the results of block %d, so ask another node: %s",
		height, cmp.Or(problem, "they are pruned, or its application began with a later state"))
}
