package main

import (
	"context"
	"encoding/json"
	"fmt"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"connectrpc.com/connect"

	"grapevine/api"
	"grapevine/api/apipb"
	"grapevine/block/sig"
	"grapevine/cmd/internal/cli"
	"grapevine/cmd/internal/cli/clitest"
	"grapevine/genesis"
	"grapevine/internal/test/testapp"
	"grapevine/internal/test/testkit"
	"grapevine/node"
)

func TestResultsAndQueries(t *testing.T) {
	key := sig.NewKey([32]byte{1})
	g, err := genesis.New(genesis.Genesis{
		ChainID: "app", Ordering: genesis.Ordering{Type: "solo", Orderer: genesis.PeerID(key.Public())}, Admission: genesis.Admission{Type: "open"},
	})
	if err != nil {
		t.Fatal(err)
	}
	n, err := node.New(node.Config{
		Genesis: g, Key: key, Listen: []string{"/ip4/127.0.0.1/udp/0/quic-v1"}, API: "127.0.0.1:0", App: new(testapp.App),
		Logger: testkit.Logger(t, "the node"),
	})
	if err != nil {
		t.Fatal(err)
	}
	go n.Run(t.Context())
	defer n.Close()
	dir := t.TempDir()
	run := func(args ...string) clitest.Result { return peer(t, append(args, "--api", n.APIAddr())...) }
	submit := func(args ...string) clitest.Result {
		return run(append([]string{"tx", "submit", "--wait", "--key", filepath.Join(dir, "key")}, args...)...)
	}
	wantOut := func(r clitest.Result, parts ...string) {
		t.Helper()
		for _, p := range parts {
			if !strings.Contains(strings.Join(strings.Fields(r.Out), " "), p) {
				t.Errorf("the output lacks %q:\n%s", p, r.Out)
			}
		}
	}

	wantOut(submit("door=open").Want(t, cli.ExitOK), `block 1, code 0, data "door=open"`)
	failed := submit("fail").Want(t, cli.ExitRefused, "have failed in the application")
	wantOut(failed, "block 2, code 9: as asked")
	wantOut(run("tx", "get", strings.Fields(failed.Out)[0]).Want(t, cli.ExitOK), "code 9 log as asked")
	wantOut(submit("refuse").Want(t, cli.ExitRefused), "refuses it with code 7: as asked")
	wantOut(run("query", "\x1b[2J", "--path", "/p", "--min-height", "2").Want(t, cli.ExitOK), `height 2 code 0 log "/p\x1b[2J"`)
	run("query", "--min-height", "3", "--timeout", "0").Want(t, cli.ExitRefused, "has not reached 3")
	wantOut(run("status").Want(t, cli.ExitOK), fmt.Sprintf("application height 2, hash %x", run("query", "--raw").Want(t, cli.ExitOK).Out))

	var lines strings.Builder
	for i := range submitBatch + 1 { // so that no verdict has a result
		fmt.Fprintln(&lines, i)
	}
	clitest.Write(t, lines.String(), dir, "lines")
	var res submitResult
	if err := json.Unmarshal([]byte(submit("--file", filepath.Join(dir, "lines"), "-o", "json").Want(t, cli.ExitOK).Out), &res); err != nil || len(res.Txs) != submitBatch+1 {
		t.Fatalf("%d transactions: %v", len(res.Txs), err)
	}
	for i, tx := range res.Txs {
		if tx.Result == nil || string(tx.Result.Data) != fmt.Sprint(i) {
			t.Fatalf("line %d has the result %+v", i+1, tx.Result)
		}
	}
}

// lateApp is a node whose application executes a committed transaction only after some look-ups.
type lateApp struct {
	droppingNode
	lookUps *atomic.Int32 // those that remain
}

func (n lateApp) GetStatus(ctx context.Context, req *connect.Request[apipb.GetStatusRequest]) (*connect.Response[apipb.GetStatusResponse], error) {
	res, err := n.droppingNode.GetStatus(ctx, req)
	res.Msg.App = &apipb.AppStatus{}
	return res, err
}

func (n lateApp) GetTx(context.Context, *connect.Request[apipb.GetTxRequest]) (*connect.Response[apipb.GetTxResponse], error) {
	res := &apipb.GetTxResponse{Status: api.StatusCommitted, Height: 1, Execution: api.ExecutionPending}
	if n.lookUps.Add(-1) < 0 {
		res.Execution, res.Result = api.ExecutionDone, &apipb.TxResult{Code: 9}
	}
	return connect.NewResponse(res), nil
}

func TestSubmitWaitsForResultsUntilItsTimeout(t *testing.T) {
	node := lateApp{lookUps: new(atomic.Int32)}
	addr, _ := serveNode(t, node, "")
	node.lookUps.Store(3)
	r, _ := (&desk{addr: addr}).submit(t, "", "pay", "--wait")
	r.Want(t, cli.ExitRefused, "have failed in the application")
	node.lookUps.Store(1 << 30)
	r, _ = (&desk{addr: addr}).submit(t, "", "pay", "--wait", "--timeout", "200ms")
	r.Want(t, cli.ExitTimeout, "--timeout")
}
