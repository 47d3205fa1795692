package api

import (
	"context"
	"errors"
	"fmt"

	"connectrpc.com/connect"

	"grapevine/api/apipb"
	"grapevine/block"
	"grapevine/genesis"
)

// TestConnections implements apipbconnect.NodeHandler.
func (n *node) TestConnections(
	ctx context.Context, req *connect.Request[apipb.TestConnectionsRequest],
) (*connect.Response[apipb.TestConnectionsResponse], error) {
	if n.cfg.TestConnections == nil {
		return nil, connect.NewError(connect.CodeUnimplemented, errors.New("this node tests no connections"))
	}

	var peers []block.PublicKey
	for _, id := range req.Msg.PeerIds {
		key, err := genesis.ParsePeerID(id)
		if err != nil {
			return nil, connect.NewError(connect.CodeInvalidArgument, fmt.Errorf("peer_ids: %w", err))
		}
		peers = append(peers, key)
	}

	pairs, err := n.cfg.TestConnections(ctx, peers)
	switch {
	case ctx.Err() != nil:
		return nil, ctx.Err()
	case errors.Is(err, context.Canceled):
		return nil, connect.NewError(connect.CodeUnavailable, ErrStopping)
	case err != nil:
		return nil, connect.NewError(connect.CodeInvalidArgument, fmt.Errorf("peer_ids: %w", err))
	}
	return connect.NewResponse(&apipb.TestConnectionsResponse{Pairs: pairs}), nil
}

// TestConnections makes the node ask up to 64 members whether they reach each other. It returns a result for each pair.
func (c *Client) TestConnections(ctx context.Context, peerIDs []string) ([]*apipb.PeerPair, error) {
	res, err := call(ctx, c, c.node.TestConnections, &apipb.TestConnectionsRequest{PeerIds: peerIDs})
	return res.GetPairs(), err
}
