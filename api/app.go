package api

import (
	"cmp"
	"context"
	"errors"
	"net/http"

	"connectrpc.com/connect"

	"grapevine/api/apipb"
)

// Query implements apipbconnect.NodeHandler.
func (n *node) Query(context.Context, *connect.Request[apipb.QueryRequest]) (*connect.Response[apipb.QueryResponse], error) {
	return nil, connect.NewError(connect.CodeFailedPrecondition, errors.New("this node has no application: ask a node with the setting app"))
}

// queryPage serves Query. A GET has the request in its parameters, and a POST in its body.
func (s *Server) queryPage(n *node) http.HandlerFunc {
	return page(s, func(ctx context.Context, r *http.Request) (*apipb.QueryResponse, error) {
		req, err := queryRequest(r)
		return callMethod(ctx, n.Query, req, err)
	})
}

func queryRequest(r *http.Request) (*apipb.QueryRequest, error) {
	req := &apipb.QueryRequest{}
	if r.Method == http.MethodPost {
		return req, cmp.Or(checkQuery(r), readRequest(r, req, `{"path":"/key","data":"<base64>","min_height":7}`))
	}
	parameters := r.URL.Query()
	wait, waitErr := queryWait(r)
	if parameters.Has("wait") {
		req.Wait = &wait
	}
	height, heightErr := queryHeight(r, "min_height")
	req.Path, req.Data, req.MinHeight = parameters.Get("path"), []byte(parameters.Get("data")), height
	return req, cmp.Or(checkQuery(r, "path", "data", "min_height", "wait"), waitErr, heightErr)
}
