package main

import (
	"context"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"connectrpc.com/connect"

	"grapevine/api"
	"grapevine/api/apipb"
	"grapevine/api/apipb/apipbconnect"
	"grapevine/cmd/internal/cli"
	"grapevine/cmd/internal/cli/clitest"
	"grapevine/internal/client/failover"
	"grapevine/internal/test/testkit"
)

var (
	busyVerdict     = &apipb.TxVerdict{Status: api.StatusRefused, Code: "busy", Retry: true}
	acceptedVerdict = &apipb.TxVerdict{Status: api.StatusAccepted}
)

// fullNode has room for the first transaction of each request.
type fullNode struct {
	droppingNode
	requests atomic.Int32
}

func (n *fullNode) GetStatus(ctx context.Context, req *connect.Request[apipb.GetStatusRequest]) (*connect.Response[apipb.GetStatusResponse], error) {
	res, err := n.droppingNode.GetStatus(ctx, req)
	res.Msg.Limits.MaxTxBytes = 64 << 10
	return res, err
}

func (n *fullNode) SubmitTxs(_ context.Context, req *connect.Request[apipb.SubmitTxsRequest]) (*connect.Response[apipb.SubmitTxsResponse], error) {
	n.requests.Add(1)
	verdicts := slices.Repeat([]*apipb.TxVerdict{busyVerdict}, len(req.Msg.Txs))
	verdicts[0] = acceptedVerdict
	return connect.NewResponse(&apipb.SubmitTxsResponse{Verdicts: verdicts}), nil
}

func TestNoLinePassesOneThatWasGivenUp(t *testing.T) {
	for name, rest := range map[string]string{
		"a later batch":   strings.Repeat("pay\n", submitBatch),
		"a later request": strings.Repeat(strings.Repeat("x", 60_000)+"\n", 20),
	} {
		t.Run(name, func(t *testing.T) {
			node := &fullNode{}
			_, handler := apipbconnect.NewNodeHandler(node)
			server := httptest.NewServer(handler)
			defer server.Close()
			file := filepath.Join(t.TempDir(), "lines.txt")
			clitest.Write(t, "first\n\n"+rest, file)

			r, _ := (&desk{addr: server.URL}).submit(t, "", "--file", file, "--rejects", file, "--timeout", "0s")
			left := string(testkit.Must(os.ReadFile(file)))
			if node.requests.Load() != 1 || left != rest {
				t.Fatalf("%d requests have left %d bytes, want 1 and %d: %s", node.requests.Load(), len(left), len(rest), r.Err)
			}
			r.Want(t, cli.ExitRefused, "continue at line 3\n", "were refused: lines 3-", "not sent: line")
		})
	}
}

func TestAdviceRepeatsNoLineThatMayBeTaken(t *testing.T) {
	busy, unsent := failover.Verdict{TxVerdict: busyVerdict}, failover.Verdict{}
	for name, c := range map[string]struct {
		second failover.Verdict
		want   int
	}{
		"accepted": {failover.Verdict{TxVerdict: acceptedVerdict}, 2},
		"in doubt": {failover.Verdict{TxVerdict: busyVerdict, InDoubt: true}, 2},
		"invalid":  {failover.Verdict{TxVerdict: &apipb.TxVerdict{Status: api.StatusRefused}}, 0},
	} {
		got := resumeIndex([]failover.Verdict{busy, c.second, busy, unsent})
		if got != c.want {
			t.Errorf("%s: got %d, want %d", name, got, c.want)
		}
	}
}
