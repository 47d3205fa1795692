package main

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strings"
	"testing"

	"connectrpc.com/connect"

	"grapevine/api/apipb"
	"grapevine/api/apipb/apipbconnect"
)

// forgedError is an application's error with a second line, and with a control character that JSON leaves as it is.
const forgedError = "the application does not work: block 1: Execute: no key a\u009b2J\nready\tyes"

// multilineNode reports forgedError wherever it can.
type multilineNode struct{ droppingNode }

func (n multilineNode) GetStatus(ctx context.Context, req *connect.Request[apipb.GetStatusRequest]) (*connect.Response[apipb.GetStatusResponse], error) {
	res, err := n.droppingNode.GetStatus(ctx, req)
	res.Msg.Reason = forgedError
	res.Msg.Note = forgedError
	return res, err
}

func (multilineNode) Query(context.Context, *connect.Request[apipb.QueryRequest]) (*connect.Response[apipb.QueryResponse], error) {
	return nil, connect.NewError(connect.CodeUnavailable, errors.New(forgedError))
}

func (multilineNode) SubmitTxs(context.Context, *connect.Request[apipb.SubmitTxsRequest]) (*connect.Response[apipb.SubmitTxsResponse], error) {
	return connect.NewResponse(&apipb.SubmitTxsResponse{Verdicts: []*apipb.TxVerdict{{Status: "accepted"}}}), nil
}

func TestApplicationErrorForgesNoOutput(t *testing.T) {
	mux := http.NewServeMux()
	mux.Handle(apipbconnect.NewNodeHandler(multilineNode{}))
	mux.HandleFunc("/readyz", func(w http.ResponseWriter, _ *http.Request) {
		http.Error(w, forgedError, http.StatusServiceUnavailable)
	})
	server := httptest.NewServer(mux)
	defer server.Close()

	forgery := regexp.MustCompile(`(?m)^ready\s+yes|\x{9b}`)
	for _, command := range []string{"status", "health", "health --ready", "query a", "tx submit a", "tx submit a -o json"} {
		r := peerIn(t, t.TempDir(), command+" --api "+server.URL)
		output := r.Out + r.Err
		if !strings.Contains(output, "2J") || forgery.MatchString(output) {
			t.Errorf("peer %s prints %q, want the escaped error", command, output)
		}
	}
}
