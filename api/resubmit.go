package api

import (
	"bytes"
	"context"
	"errors"
	"fmt"

	"connectrpc.com/connect"

	"grapevine/api/apipb"
	"grapevine/block"
	"grapevine/ledger"
)

const (
	// maxSubmitIDs is below MaxSubmitTxs, since each ID may cost a read of the ledger.
	maxSubmitIDs = 1000
	// heldByteCost is the memory for a byte of a transaction that an ID names: it is read, and then copied.
	heldByteCost = 2
)

// submittedTxs returns the bytes of a request's transactions. An ID only saves the upload: the node takes its own copy,
// and treats it as any other submission.
func (n *node) submittedTxs(ctx context.Context, req *apipb.SubmitTxsRequest) ([][]byte, error) {
	switch {
	case len(req.Ids) == 0:
		return req.Txs, nil
	case len(req.Txs) > 0:
		return nil, invalid("the request has both txs and ids: give only one of them")
	case len(req.Ids) > maxSubmitIDs:
		return nil, invalid("%d ids: want at most %d in a request", len(req.Ids), maxSubmitIDs)
	}

	var raw [][]byte
	size := 0
	for _, id := range req.Ids {
		if err := ctx.Err(); err != nil {
			return nil, err
		}
		t, err := n.heldTx(ctx, id)
		if err != nil {
			return nil, err
		}

		size += t.Size()
		if size > MaxSubmitBytes {
			return nil, invalid("the ids name too much: want transactions of at most %d bytes in a request", MaxSubmitBytes)
		}
		if !budgetOf(ctx).body.tryAcquire(int64(heldByteCost * t.Size())) {
			return nil, budgetOf(ctx).busyError("requests")
		}
		raw = append(raw, bytes.Clone(t.Bytes())) // or it could keep its whole block in memory
	}
	return raw, nil
}

// heldTx returns a pending or committed transaction. The pool is first, since transactions move from there to the chain.
func (n *node) heldTx(ctx context.Context, text string) (*block.Tx, error) {
	id, err := block.ParseID(text)
	if err != nil {
		return nil, invalid("ids has %.80q: want a transaction's whole ID", text)
	}
	if t, isPending := n.cfg.Pool.Get(id); isPending {
		return t, nil
	}

	yieldToSubmissions(ctx, 0) // all IDs share one turn, since the submission waits for another
	t, _, err := n.cfg.Ledger.Tx(id)
	if errors.Is(err, ledger.ErrNotFound) {
		return nil, connect.NewError(connect.CodeNotFound, fmt.Errorf("the node does not have transaction %s: submit its bytes", id))
	}
	return t, err
}
