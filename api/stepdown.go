package api

import (
	"context"
	"errors"
	"time"

	"connectrpc.com/connect"

	"grapevine/api/apipb"
	"grapevine/genesis"
)

// stepDownTimeout allows for several failed rounds, and is shorter than the usual time-outs of proxies.
const stepDownTimeout = 20 * time.Second

var errNoSuccessor = errors.New("no other orderer leads yet, though one may still take over: peer status shows whether a quorum runs")

// StepDown implements apipbconnect.NodeHandler.
func (n *node) StepDown(ctx context.Context, req *connect.Request[apipb.StepDownRequest]) (_ *connect.Response[apipb.StepDownResponse], err error) {
	ctx, done := n.outlastClient(ctx)
	defer done()
	defer n.accessLog.operation(ctx, &err)
	if n.cfg.StepDown == nil {
		return nil, refused(errors.New("this node is no orderer"))
	}

	ctx, cancel := context.WithTimeout(ctx, stepDownTimeout)
	defer cancel()
	leader, err := n.cfg.StepDown(ctx)
	noteIfCutOff(ctx, err)
	switch {
	case errors.Is(err, context.DeadlineExceeded):
		return nil, connect.NewError(connect.CodeDeadlineExceeded, errNoSuccessor)
	case err != nil:
		return nil, refused(err)
	}
	return connect.NewResponse(&apipb.StepDownResponse{Leader: genesis.PeerID(leader)}), nil
}

// StepDown makes an orderer of BFT hand over its role as the leader. It returns when another orderer leads.
func (c *Client) StepDown(ctx context.Context) (*apipb.StepDownResponse, error) {
	return call(ctx, c, c.node.StepDown, &apipb.StepDownRequest{})
}
