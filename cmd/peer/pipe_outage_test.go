package main

import (
	"context"
	"fmt"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"connectrpc.com/connect"

	"grapevine/api"
	"grapevine/api/apipb"
	"grapevine/api/apipb/apipbconnect"
	"grapevine/cmd/internal/cli"
	"grapevine/cmd/internal/cli/clitest"
	"grapevine/internal/test/testkit"
)

// pipeOneLine submits a line to a node through an open pipe, and waits for the command's end.
func pipeOneLine(t *testing.T, node apipbconnect.NodeHandler, flags ...string) clitest.Result {
	addr, _ := serveNode(t, node, "")
	c := runInBackground(t, append([]string{"tx", "submit", "-", "--api", addr}, flags...)...)
	c.awaitText(t, "still open")
	fmt.Fprintln(c.stdin, "pay")
	c.stdin.Close()
	_ = c.Wait() // the result has the exit code
	return clitest.Result{Args: c.Args, Code: c.ProcessState.ExitCode(), Out: c.out.String(), Err: c.log.String()}
}

// vanishingNode accepts a transaction, and then answers nothing more.
type vanishingNode struct {
	droppingNode
	isGone atomic.Bool
}

func (n *vanishingNode) SubmitTxs(ctx context.Context, req *connect.Request[apipb.SubmitTxsRequest]) (*connect.Response[apipb.SubmitTxsResponse], error) {
	n.isGone.Store(true)
	return n.droppingNode.SubmitTxs(ctx, req)
}

func (n *vanishingNode) GetStatus(ctx context.Context, req *connect.Request[apipb.GetStatusRequest]) (*connect.Response[apipb.GetStatusResponse], error) {
	if n.isGone.Load() {
		panic(http.ErrAbortHandler)
	}
	return n.droppingNode.GetStatus(ctx, req)
}

func (*vanishingNode) GetTx(context.Context, *connect.Request[apipb.GetTxRequest]) (*connect.Response[apipb.GetTxResponse], error) {
	panic(http.ErrAbortHandler)
}

func TestWaitingPipeReportsALostPeerAsUnreachable(t *testing.T) {
	testkit.Slow(t)
	pipeOneLine(t, &vanishingNode{}, "--wait", "--timeout", "5s").Want(t, cli.ExitUnreachable)
}

func TestPipeNeedsNoPeerAfterItsLastVerdict(t *testing.T) {
	testkit.Slow(t)
	r := pipeOneLine(t, &vanishingNode{})
	r.Want(t, cli.ExitOK)
	if strings.Contains(r.Err, "retrying") {
		t.Errorf("the command has waited for the peer: %s", r.Err)
	}
}

// pacingNode pools a transaction at once, and holds its answer as a node does for a slow application.
type pacingNode struct {
	droppingNode
	hasTx atomic.Bool
}

func (n *pacingNode) SubmitTxs(ctx context.Context, req *connect.Request[apipb.SubmitTxsRequest]) (*connect.Response[apipb.SubmitTxsResponse], error) {
	if n.hasTx.Swap(true) {
		return connect.NewResponse(&apipb.SubmitTxsResponse{Verdicts: []*apipb.TxVerdict{{Status: api.StatusDuplicate}}}), nil
	}

	const longestWaitOfAPiece = 6 * time.Second
	select {
	case <-time.After(longestWaitOfAPiece):
	case <-ctx.Done():
	}
	return n.droppingNode.SubmitTxs(ctx, req)
}

func TestPipeTakesBackPressureForNoOutage(t *testing.T) {
	testkit.Slow(t)
	r := pipeOneLine(t, &pacingNode{})
	r.Want(t, cli.ExitOK)
	if !strings.Contains(r.Out, "1 accepted, 0 known already") || strings.Contains(r.Err, "retrying") {
		t.Errorf("the command has printed:\n%s%s", r.Out, r.Err)
	}
}
