package failover

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"connectrpc.com/connect"

	"grapevine/api"
	"grapevine/api/apipb"
	"grapevine/block"
	"grapevine/internal/test/testkit"
)

// fullOnce is a node whose first request fills its pool. A block makes room before the second one.
type fullOnce struct {
	scripted
	room   int
	nonces []uint64 // of the accepted transactions
}

func (n *fullOnce) SubmitTxs(_ context.Context, req *connect.Request[apipb.SubmitTxsRequest]) (*connect.Response[apipb.SubmitTxsResponse], error) {
	isFirst := len(n.nonces) == 0
	verdicts := make([]*apipb.TxVerdict, len(req.Msg.Txs))
	for i, raw := range req.Msg.Txs {
		if isFirst && i >= n.room {
			verdicts[i] = &apipb.TxVerdict{Status: api.StatusRefused, Code: "pool_full", Retry: true}
			continue
		}
		verdicts[i] = &apipb.TxVerdict{Status: api.StatusAccepted}
		n.nonces = append(n.nonces, testkit.Must(block.DecodeTx(raw)).Nonce)
	}
	return connect.NewResponse(&apipb.SubmitTxsResponse{Verdicts: verdicts}), nil
}

func TestLaterRequestOfASubmissionDoesNotOvertake(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		node := &fullOnce{scripted: scripted{status: &apipb.GetStatusResponse{GenesisId: "test"}}, room: 10}
		txs := make([]*block.Tx, 20) // they need two requests
		for i := range txs {
			txs[i] = block.TxFields{Nonce: uint64(i), Expiry: 20, Payload: make([]byte, 60_000)}.WithSignature(block.Signature{})
		}

		_, err := One(twice(t, node).nodes[0]).Submit(t.Context(), txs, 0, time.Minute)
		if err != nil || len(node.nonces) != len(txs) || !slices.IsSorted(node.nonces) {
			t.Errorf("the node has accepted %v, %v: want all in order", node.nonces, err)
		}
	})
}
