package api

import (
	"context"
	"errors"

	"connectrpc.com/connect"

	"grapevine/api/apipb"
)

// SetTags implements apipbconnect.NodeHandler.
func (n *node) SetTags(ctx context.Context, req *connect.Request[apipb.SetTagsRequest]) (_ *connect.Response[apipb.SetTagsResponse], err error) {
	defer n.accessLog.operation(ctx, &err, "set", clipped(req.Msg.Set), "remove", clipped(req.Msg.Remove))
	if n.cfg.SetTags == nil {
		return nil, refused(errors.New("this node has no tags"))
	}
	tags, err := n.cfg.SetTags(req.Msg.Set, req.Msg.Remove)
	if err != nil {
		return nil, connect.NewError(connect.CodeInvalidArgument, err)
	}
	return connect.NewResponse(&apipb.SetTagsResponse{Tags: tags}), nil
}

// SetTags removes some tags of the node, and then sets some, until the node stops. It returns all tags of the node.
func (c *Client) SetTags(ctx context.Context, set map[string]string, remove ...string) (*apipb.SetTagsResponse, error) {
	return call(ctx, c, c.node.SetTags, &apipb.SetTagsRequest{Set: set, Remove: remove})
}
