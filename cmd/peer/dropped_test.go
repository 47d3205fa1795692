package main

import (
	"context"
	"net/http/httptest"
	"os"
	"path/filepath"
	"testing"

	"connectrpc.com/connect"

	"grapevine/api"
	"grapevine/api/apipb"
	"grapevine/api/apipb/apipbconnect"
	"grapevine/block"
	"grapevine/cmd/internal/cli"
)

// droppingNode accepts a transaction, and has dropped it at the first look-up.
type droppingNode struct {
	apipbconnect.UnimplementedNodeHandler
}

func (droppingNode) GetStatus(context.Context, *connect.Request[apipb.GetStatusRequest]) (*connect.Response[apipb.GetStatusResponse], error) {
	return connect.NewResponse(&apipb.GetStatusResponse{GenesisId: block.ID{1}.String(), Limits: &apipb.Limits{MaxTxBytes: 1000, MaxLifetime: 100}}), nil
}

func (droppingNode) SubmitTxs(context.Context, *connect.Request[apipb.SubmitTxsRequest]) (*connect.Response[apipb.SubmitTxsResponse], error) {
	return connect.NewResponse(&apipb.SubmitTxsResponse{Verdicts: []*apipb.TxVerdict{{Status: api.StatusAccepted}}}), nil
}

func (droppingNode) GetTx(context.Context, *connect.Request[apipb.GetTxRequest]) (*connect.Response[apipb.GetTxResponse], error) {
	return connect.NewResponse(&apipb.GetTxResponse{Status: api.StatusUnknown, KnownFrom: 1, KnownTo: 1, Code: "expiry_too_far", Reason: "max_lifetime was lowered"}), nil
}

// A transaction that the node has dropped may be committed by another peer, so its line is not among those to submit again.
func TestDroppedLineIsNotRejected(t *testing.T) {
	_, handler := apipbconnect.NewNodeHandler(droppingNode{})
	server := httptest.NewServer(handler)
	defer server.Close()
	rejects := filepath.Join(t.TempDir(), "rest.txt")
	r, _ := (&desk{addr: server.URL}).submit(t, "pay Jim 3\n", "-", "--wait", "--rejects", rejects)
	if rest, err := os.ReadFile(rejects); err != nil || len(rest) > 0 {
		t.Errorf("the file has %q, %v", rest, err)
	}
	r.Want(t, cli.ExitRefused, "line 1", "another peer may still commit")
}
