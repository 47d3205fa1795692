package main

import (
	"context"
	"regexp"
	"testing"

	"connectrpc.com/connect"

	"grapevine/api/apipb"
	"grapevine/cmd/internal/cli"
)

// multilineNode has an application whose error has two lines.
type multilineNode struct{ droppingNode }

func (n multilineNode) GetStatus(ctx context.Context, req *connect.Request[apipb.GetStatusRequest]) (*connect.Response[apipb.GetStatusResponse], error) {
	res, err := n.droppingNode.GetStatus(ctx, req)
	res.Msg.Reason = "the application does not work: block 1: Execute: no key a\nready\tyes"
	return res, err
}

func TestApplicationErrorAddsNoRowToTheStatus(t *testing.T) {
	addr, _ := serveNode(t, multilineNode{}, "")
	r := peer(t, "status", "--api", addr)
	r.Want(t, cli.ExitOK)
	if regexp.MustCompile(`(?m)^ready +yes`).MatchString(r.Out) {
		t.Errorf("the status is:\n%s", r.Out)
	}
}
