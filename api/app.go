package api

import (
	"bytes"
	"cmp"
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"net/http"
	"time"
	"unicode/utf8"

	"connectrpc.com/connect"

	"grapevine/api/apipb"
	"grapevine/app"
)

// Application is the node's application.
type Application interface {
	Status() *apipb.AppStatus
	// Query waits for minHeight until waiting is done, and for the answer until ctx is done. An error is temporary, unless it has
	// a method CausedByRequest() bool that returns true.
	Query(ctx, waiting context.Context, q app.Query, minHeight uint64) (*apipb.QueryResponse, error)
	// Results waits for the execution of the ledger's block at a height until ctx is done, unless the application does not work.
	Results(ctx context.Context, height uint64) (BlockResults, error)
}

// BlockResults is what the application has returned for a block. Of is set if Execution is ExecutionDone. Hash may be set without it:
// an operator needs the hashes of a replica that has diverged.
type BlockResults struct {
	Execution string
	Hash      []byte
	Of        func(index int) *apipb.TxResult
}

// How far a node's application is with a committed payload.
const (
	ExecutionPending = "pending"
	ExecutionDone    = "executed"
	ExecutionUnknown = "unknown" // the node does not have the result, as after pruning
)

const (
	// maxQuery is the maximum size of a query's path and data. It fits into maxSmallRequest in base64.
	maxQuery = 16 << 10
	// defaultQueryWait is how long a query waits for its minimum height by default.
	defaultQueryWait = 10 * time.Second
	// resultCost and resultByteCost are the memory for a result in an answer, and for each byte of its log and data. They count as the
	// request's memory, for which nobody waits: the result is in memory already.
	resultCost     = 300
	resultByteCost = 4
)

// Query implements apipbconnect.NodeHandler.
func (n *node) Query(ctx context.Context, req *connect.Request[apipb.QueryRequest]) (*connect.Response[apipb.QueryResponse], error) {
	if n.cfg.App == nil {
		return nil, connect.NewError(connect.CodeFailedPrecondition, errors.New("this node has no application: ask a node with the setting app"))
	}
	if size := len(req.Msg.Path) + len(req.Msg.Data); size > maxQuery {
		return nil, invalid("path and data have %d bytes: want at most %d", size, maxQuery)
	}
	if !utf8.ValidString(req.Msg.Path) { // only a GET can have such a path, which would be malformed protobuf for an ABCI application
		return nil, invalid("path is %.40q: want UTF-8, and put other bytes into data", req.Msg.Path)
	}
	waiting, done, err := n.startWait(ctx, *cmp.Or(req.Msg.Wait, new(defaultQueryWait.Nanoseconds())))
	if err != nil {
		return nil, err
	}
	defer done()
	res, err := n.cfg.App.Query(ctx, waiting, app.Query{Path: req.Msg.Path, Data: req.Msg.Data}, req.Msg.MinHeight)
	if a := (interface{ CausedByRequest() bool })(nil); errors.As(err, &a) && a.CausedByRequest() { // clients ask no other peer
		return nil, connect.NewError(connect.CodeAborted, err)
	}
	if err != nil {
		return nil, connect.NewError(connect.CodeUnavailable, err)
	}
	if len(res.Data) > app.MaxAnswer {
		return nil, connect.NewError(connect.CodeOutOfRange, fmt.Errorf("the application's answer exceeds the limit of %d bytes: query less at once", app.MaxAnswer))
	}
	if !budgetOf(ctx).body.tryAcquire(int64(resultByteCost * len(res.Data))) {
		return nil, budgetOf(ctx).busyError("requests")
	}
	return connect.NewResponse(res), nil
}

// resultFinder looks up the results for one request. It waits for each block once. It keeps the results of a whole block, which no
// budget counts, so the request must not wait for anything else between two calls of find.
type resultFinder struct {
	app     Application
	waiting context.Context
	budget  *requestBudget
	height  uint64
	results BlockResults // at height
}

func (n *node) findResults(waiting context.Context) *resultFinder {
	return &resultFinder{app: n.cfg.App, waiting: waiting, budget: budgetOf(waiting)}
}

// withoutWaiting returns a context that has the request's values, and is done.
func withoutWaiting(ctx context.Context) context.Context {
	ctx, cancel := context.WithCancel(ctx)
	cancel()
	return ctx
}

// find returns the result of a committed payload, and the status of its execution. If the node has no application, both are empty.
func (f *resultFinder) find(height uint64, index uint32) (_ *apipb.TxResult, execution string, err error) {
	if f.app == nil {
		return nil, "", nil
	}
	if height != f.height {
		f.height, f.results = 0, BlockResults{} // not kept during the wait
		if f.results, err = f.app.Results(f.waiting, height); err != nil {
			return nil, "", err
		}
		f.height = height
	}
	if f.results.Of == nil {
		return nil, f.results.Execution, nil
	}
	r := f.results.Of(int(index))
	if size := len(r.Log) + len(r.Data); size > 0 && !f.budget.body.tryAcquire(int64(resultByteCost*size)) {
		return nil, "", f.budget.retryError(errors.New("the results need more memory than the node has free for requests: try again, or ask for fewer at once"))
	}
	r.Data = bytes.Clone(r.Data) // or it would keep the results of the whole block in memory
	return r, f.results.Execution, nil
}

// addBlockResults adds the results of a block to its view, if the node has them.
func (n *node) addBlockResults(ctx context.Context, v *apipb.Block) error {
	if !budgetOf(ctx).body.tryAcquire(int64(v.Header.Txs) * resultCost) {
		return budgetOf(ctx).busyError("requests")
	}
	f := n.findResults(withoutWaiting(ctx))
	for i := range v.Header.Txs {
		r, _, err := f.find(v.Header.Height, i)
		if i == 0 && (r != nil || len(f.results.Hash) > 0) {
			v.Body = cmp.Or(v.Body, &apipb.Body{})
			v.Body.AppHash = new(hex.EncodeToString(f.results.Hash))
		}
		if r == nil {
			return err
		}
		v.Body.Results = append(v.Body.Results, r)
	}
	return nil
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
