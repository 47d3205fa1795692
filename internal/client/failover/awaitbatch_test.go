package failover

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"connectrpc.com/connect"

	"grapevine/api"
	"grapevine/api/apipb"
	"grapevine/block"
)

// committing is a node that has committed transactions at known heights. All others have expired.
type committing struct {
	scripted
	heights  map[string]uint64
	requests *atomic.Int64
}

func (c committing) SubmitTxs(ctx context.Context, req *connect.Request[apipb.SubmitTxsRequest]) (*connect.Response[apipb.SubmitTxsResponse], error) {
	c.requests.Add(1)
	if len(req.Msg.Ids) == 0 {
		return c.scripted.SubmitTxs(ctx, req)
	}

	res := &apipb.SubmitTxsResponse{}
	for _, id := range req.Msg.Ids {
		if c.heights[id] == 0 {
			return nil, connect.NewError(connect.CodeNotFound, errors.New("the node does not have it"))
		}
		res.Verdicts = append(res.Verdicts, &apipb.TxVerdict{Id: id, Status: api.StatusCommitted, Height: c.heights[id]})
	}
	return connect.NewResponse(res), nil
}

func (c committing) GetTx(_ context.Context, req *connect.Request[apipb.GetTxRequest]) (*connect.Response[apipb.GetTxResponse], error) {
	c.requests.Add(1)
	if height := c.heights[req.Msg.Id]; height > 0 {
		return connect.NewResponse(&apipb.GetTxResponse{Status: api.StatusCommitted, Height: height}), nil
	}
	return connect.NewResponse(&apipb.GetTxResponse{Status: api.StatusUnknown, KnownFrom: 1, KnownTo: 100}), nil
}

func TestAwaitNeedsNoRoundTripForEachTransaction(t *testing.T) {
	for name, c := range map[string]struct {
		expired     int // the index of a transaction that is in no block; -1: none
		maxRequests int64
	}{"all committed": {-1, 3}, "one expired": {1500, 50}} {
		synctest.Test(t, func(t *testing.T) {
			status := &apipb.GetStatusResponse{GenesisId: "test", PromptRefusals: true}
			node := committing{scripted{status: status, code: "expired"}, map[string]uint64{}, new(atomic.Int64)}
			txs := make([]Signed, 3000)
			for i := range txs {
				txs[i].Tx = block.TxFields{Nonce: uint64(i), Expiry: 100}.WithSignature(block.Signature{})
				if i != c.expired {
					node.heights[txs[i].Tx.ID().String()] = uint64(1 + i%99)
				}
			}

			count := 0
			for outcome, err := range twice(t, node).Await(t.Context(), txs) {
				if want := node.heights[txs[count].Tx.ID().String()]; err != nil || outcome.Height != want {
					t.Fatalf("%s: transaction %d has %+v and %v, want the height %d", name, count, outcome, err, want)
				}
				count++
			}
			if count != len(txs) || node.requests.Load() > c.maxRequests {
				t.Errorf("%s: %d outcomes after %d requests, want at most %d requests", name, count, node.requests.Load(), c.maxRequests)
			}
		})
	}
}
