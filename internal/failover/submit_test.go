package failover

import (
	"context"
	"net/http"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"connectrpc.com/connect"

	"grapevine/api"
	"grapevine/api/apipb"
	"grapevine/api/apipb/apipbconnect"
	"grapevine/block"
	"grapevine/internal/apicall"
	"grapevine/internal/apiconn"
)

// slow is a node that needs most of the time limit for each submission.
type slow struct{ scripted }

func (slow) SubmitTxs(_ context.Context, req *connect.Request[apipb.SubmitTxsRequest]) (*connect.Response[apipb.SubmitTxsResponse], error) {
	time.Sleep(answerTimeout - time.Second)
	return connect.NewResponse(&apipb.SubmitTxsResponse{Verdicts: slices.Repeat([]*apipb.TxVerdict{{Status: api.StatusAccepted}}, len(req.Msg.Txs))}), nil
}

func TestEachRequestOfASubmissionHasItsOwnTimeLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, handler := apipbconnect.NewNodeHandler(slow{scripted{status: &apipb.GetStatusResponse{GenesisId: "test"}}})
		memory, server := api.NewMemory(), &http.Server{Handler: handler, Protocols: new(http.Protocols)}
		server.Protocols.SetUnencryptedHTTP2(true)
		go server.Serve(memory)
		defer time.Sleep(answerTimeout) // for abandoned requests
		defer server.Close()
		conn, err := apiconn.New("localhost", apiconn.Config{Dial: memory.DialContext})
		if err != nil {
			t.Fatal(err)
		}
		peers := New(Config{Nodes: []*apicall.Node{apicall.New(conn), apicall.New(conn)}})
		defer peers.Close()
		tx := block.TxFields{Expiry: 20, Payload: make([]byte, 600<<10)}.WithSignature(block.Signature{}) // it needs its own request
		verdicts, err := peers.Submit(t.Context(), []*block.Tx{tx, tx, tx}, 0, 0)
		if err != nil || slices.ContainsFunc(verdicts, func(v Verdict) bool { return v.GetStatus() != api.StatusAccepted }) {
			t.Errorf("got %v, %v", verdicts, err)
		}
	})
}
