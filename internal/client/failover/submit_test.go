package failover

import (
	"context"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"connectrpc.com/connect"

	"grapevine/api"
	"grapevine/api/apipb"
	"grapevine/api/apipb/apipbconnect"
	"grapevine/block"
	"grapevine/internal/client/apicall"
	"grapevine/internal/client/apiconn"
)

// slow is a node that needs most of the time limit for each submission.
type slow struct{ scripted }

func (slow) SubmitTxs(_ context.Context, req *connect.Request[apipb.SubmitTxsRequest]) (*connect.Response[apipb.SubmitTxsResponse], error) {
	time.Sleep(answerTimeout - time.Second)
	return connect.NewResponse(&apipb.SubmitTxsResponse{Verdicts: slices.Repeat([]*apipb.TxVerdict{{Status: api.StatusAccepted}}, len(req.Msg.Txs))}), nil
}

// twice returns a client without patience that has two addresses of a node in memory.
func twice(t *testing.T, node apipbconnect.NodeHandler) *Peers {
	_, handler := apipbconnect.NewNodeHandler(node)
	memory, server := api.NewMemory(), &http.Server{Handler: handler, Protocols: new(http.Protocols)}
	server.Protocols.SetUnencryptedHTTP2(true)
	go server.Serve(memory)
	conn, err := apiconn.New("localhost", apiconn.Config{Dial: memory.DialContext})
	if err != nil {
		t.Fatal(err)
	}
	peers := New(Config{Nodes: []*apicall.Node{apicall.New(conn), apicall.New(conn)}})
	t.Cleanup(func() {
		peers.Close()
		server.Close()
		time.Sleep(answerTimeout) // for abandoned requests
	})
	return peers
}

func TestEachRequestOfASubmissionHasItsOwnTimeLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		peers := twice(t, slow{scripted{status: &apipb.GetStatusResponse{GenesisId: "test"}}})
		tx := block.TxFields{Expiry: 20, Payload: make([]byte, 600<<10)}.WithSignature(block.Signature{}) // it needs its own request
		verdicts, err := peers.Submit(t.Context(), []*block.Tx{tx, tx, tx}, 0, 0)
		if err != nil || slices.ContainsFunc(verdicts, func(v Verdict) bool { return v.GetStatus() != api.StatusAccepted }) {
			t.Errorf("got %v, %v", verdicts, err)
		}
	})
}

// forgetful is a slow node that has lost all transactions, and commits those that it gets again.
type forgetful struct {
	slow
	got *sync.Map
}

func (f forgetful) SubmitTxs(ctx context.Context, req *connect.Request[apipb.SubmitTxsRequest]) (*connect.Response[apipb.SubmitTxsResponse], error) {
	for _, raw := range req.Msg.Txs {
		tx, err := block.DecodeTx(raw)
		if err != nil {
			return nil, err
		}
		f.got.Store(tx.ID().String(), nil)
	}
	return f.slow.SubmitTxs(ctx, req)
}

func (f forgetful) GetTx(_ context.Context, req *connect.Request[apipb.GetTxRequest]) (*connect.Response[apipb.GetTxResponse], error) {
	if _, ok := f.got.Load(req.Msg.Id); ok {
		return connect.NewResponse(&apipb.GetTxResponse{Status: api.StatusCommitted, Height: 1}), nil
	}
	return connect.NewResponse(&apipb.GetTxResponse{Status: api.StatusUnknown, KnownFrom: 1}), nil
}

func TestAwaitResendsLargeTransactions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		peers := twice(t, forgetful{slow{scripted{status: &apipb.GetStatusResponse{GenesisId: "test"}}}, new(sync.Map)})
		down, err := apiconn.New("localhost", apiconn.Config{Dial: func(context.Context, string, string) (net.Conn, error) { return nil, net.ErrClosed }})
		if err != nil {
			t.Fatal(err)
		}
		peers.nodes[1] = apicall.New(down) // it has accepted them
		txs := make([]Signed, 7)
		for i := range txs {
			txs[i].Tx = block.TxFields{Nonce: uint64(i), Expiry: 20, Payload: make([]byte, 600<<10)}.WithSignature(block.Signature{})
		}
		start := time.Now()
		for outcome, err := range peers.Await(t.Context(), txs) {
			if err != nil || outcome.Height != 1 {
				t.Fatalf("got %+v, %v", outcome, err)
			}
		}
		if took, limit := time.Since(start), turn+7*answerTimeout; took > limit {
			t.Errorf("it took %v, want at most %v: no pause between the requests", took, limit)
		}
	})
}

// halted is a node that refuses every submission.
type halted struct{ scripted }

func (halted) SubmitTxs(context.Context, *connect.Request[apipb.SubmitTxsRequest]) (*connect.Response[apipb.SubmitTxsResponse], error) {
	return connect.NewResponse(&apipb.SubmitTxsResponse{Verdicts: []*apipb.TxVerdict{{Status: api.StatusRefused, Code: "halted"}}}), nil
}

// The transport repeats a request in HTTP/1.1 if its first connection ends without a byte.
func TestRefusalOfARepeatedRequestIsInDoubt(t *testing.T) {
	_, handler := apipbconnect.NewNodeHandler(halted{})
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method == "PRI" {
			panic(http.ErrAbortHandler)
		}
		handler.ServeHTTP(w, r)
	}))
	defer server.Close()
	conn, err := apiconn.New(server.URL, apiconn.Config{})
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	txs := []*block.Tx{block.TxFields{Expiry: 20}.WithSignature(block.Signature{})}
	for _, isRepeated := range []bool{true, false} {
		if v, err := One(apicall.New(conn)).Submit(t.Context(), txs, 0, 0); err != nil || v[0].GetCode() != "halted" || v[0].InDoubt != isRepeated {
			t.Errorf("repeated %v: got %v, in doubt %v, %v", isRepeated, v[0].TxVerdict, v[0].InDoubt, err)
		}
	}
}
