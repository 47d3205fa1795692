// Package apicall calls the methods of one node's API, and explains their errors. Unlike package api, which wraps it, it links nothing
// of the server.
//
// This package is for contributors.
package apicall

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"time"

	"connectrpc.com/connect"

	"grapevine/api/apipb"
	"grapevine/api/apipb/apipbconnect"
	"grapevine/api/codec"
	"grapevine/block"
	"grapevine/internal/client/apiconn"
	"grapevine/internal/text/refusal"
)

// The statuses of transactions that clients act on. Package api documents them.
const (
	StatusCommitted    = "committed"
	StatusRefused      = "refused"
	StatusPending      = "pending"
	StatusUnknown      = "unknown"
	StatusUndetermined = "undetermined"
	ExecutionPending   = "pending"
)

// maxAnswerBytes is the maximum size of an answer that a client accepts. It suffices for the largest block that any genesis allows, with
// 100,000 full transactions and the raw block.
const maxAnswerBytes = 128 << 20

// Node is a client of one node. It is safe for concurrent use.
type Node struct {
	Conn *apiconn.Conn
	RPC  apipbconnect.NodeClient
}

// New returns a client that uses a connection.
func New(conn *apiconn.Conn) *Node {
	return &Node{conn, apipbconnect.NewNodeClient(checkingClient{conn.HTTP}, conn.URL, connect.WithReadMaxBytes(maxAnswerBytes))}
}

// Handle refers to a Node, and to how long submissions wait for blocks. An exported type that embeds it gains no exported name.
type Handle struct {
	target *Node
	wait   time.Duration
}

// holder is a value that embeds a Handle, such as an api.Client.
type holder interface{ resolve() Handle }

func (h Handle) resolve() Handle { return h }

// Handle returns a handle of the node.
func (n *Node) Handle(wait time.Duration) Handle { return Handle{n, wait} }

// Of returns the Node of a value that embeds a Handle.
func Of(h holder) *Node { return h.resolve().target }

// WaitOf returns how long the submissions of such a value wait.
func WaitOf(h holder) time.Duration { return h.resolve().wait }

// Call calls a method of the service that returns one message.
func Call[Req, Res any](ctx context.Context, n *Node, method func(context.Context, *connect.Request[Req]) (*connect.Response[Res], error), req *Req) (*Res, error) {
	res, err := method(ctx, connect.NewRequest(req))
	if err != nil {
		awaitDeadline(ctx, err)
		return nil, n.Explain(err)
	}
	return res.Msg, nil
}

// Messages calls a method of the service that returns a stream. It yields the messages, and then the error that ended the stream.
func Messages[Req, Res any](ctx context.Context, n *Node, method func(context.Context, *connect.Request[Req]) (*connect.ServerStreamForClient[Res], error), req *Req) iter.Seq2[*Res, error] {
	return func(yield func(*Res, error) bool) {
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		stream, err := method(ctx, connect.NewRequest(req))
		if err == nil {
			defer stream.Close()
			for stream.Receive() {
				if !yield(stream.Msg(), nil) {
					return
				}
			}
			if err = stream.Err(); err == nil {
				err = errors.New("the stream ended")
			}
		}
		awaitDeadline(ctx, err)
		yield(nil, n.Explain(err))
	}
}

// Status returns the node's status.
func (n *Node) Status(ctx context.Context) (*apipb.GetStatusResponse, error) {
	return Call(ctx, n, n.RPC.GetStatus, &apipb.GetStatusRequest{})
}

// Tx looks up a transaction, and waits so long while it is pending.
func (n *Node) Tx(ctx context.Context, id block.ID, wait time.Duration) (*apipb.GetTxResponse, error) {
	res, err := Call(ctx, n, n.RPC.GetTx, &apipb.GetTxRequest{Id: id.String(), Wait: nanoseconds(wait)})
	if res.GetStatus() == StatusCommitted && res.Height == 0 { // a message that is cut between two fields is still valid
		return nil, fmt.Errorf("node at %s: the answer on transaction %s is damaged: it has no height", n.Conn.Addr, id.Short())
	}
	return res, err
}

func nanoseconds(wait time.Duration) *int64 {
	if wait == 0 {
		return nil
	}
	return new(wait.Nanoseconds())
}

// Blocks yields the blocks of a stream without its heartbeats, and then the error that ended it.
func (n *Node) Blocks(ctx context.Context, req *apipb.WatchBlocksRequest) iter.Seq2[*apipb.Block, error] {
	req = &apipb.WatchBlocksRequest{From: req.From, Txs: req.Txs, Raw: req.Raw, Heartbeats: true}
	return func(yield func(*apipb.Block, error) bool) {
		for res, err := range Messages(ctx, n, n.RPC.WatchBlocks, req) {
			isHeartbeat := err == nil && res.Block == nil
			if !isHeartbeat && !yield(res.GetBlock(), err) {
				return
			}
		}
	}
}

// Submit submits transactions, in as many requests as necessary, each of which waits so long for their commit. If a request fails, it
// returns the error, and the verdicts from the requests before. It adds Code and Retry to temporary refusals by earlier releases.
func (n *Node) Submit(ctx context.Context, wait time.Duration, txs []*block.Tx) ([]*apipb.TxVerdict, error) {
	return n.SubmitWith(ctx, Wait{Time: wait}, txs)
}

// Wait says how a submission waits for the commit.
type Wait struct {
	Time time.Duration
	// PromptRefusals means that a request does not wait if the node refuses any of its transactions.
	PromptRefusals bool
	// ByID means that a request only names its transactions. It fails if the node lacks one of them.
	ByID bool
}

func (w Wait) request(txs []*block.Tx) *apipb.SubmitTxsRequest {
	req := &apipb.SubmitTxsRequest{Wait: nanoseconds(w.Time)}
	if w.PromptRefusals {
		req.PromptRefusals = new(true)
	}
	for _, t := range txs {
		if w.ByID {
			req.Ids = append(req.Ids, t.ID().String())
		} else {
			req.Txs = append(req.Txs, t.Bytes())
		}
	}
	return req
}

// SubmitWith is Submit with all options of the wait.
func (n *Node) SubmitWith(ctx context.Context, wait Wait, txs []*block.Tx) ([]*apipb.TxVerdict, error) {
	ctx, attempts := apiconn.Track(ctx)
	verdicts := make([]*apipb.TxVerdict, 0, len(txs))
	for len(txs) > 0 {
		count := SubmitBatch(txs)
		res, err := Call(ctx, n, n.RPC.SubmitTxs, wait.request(txs[:count]))
		if err != nil {
			if !attempts.InDoubt() {
				err = noEffect{err}
			}
			return verdicts, err
		}
		if len(res.Verdicts) != count {
			return verdicts, fmt.Errorf("node at %s: %d verdicts on %d transactions", n.Conn.Addr, len(res.Verdicts), count)
		}
		for i, v := range res.Verdicts {
			if id := txs[i].ID(); v.Status == "" || v.Id != "" && v.Id != id.String() {
				return verdicts, fmt.Errorf("node at %s: the answer has no verdict on transaction %s", n.Conn.Addr, id.Short())
			}
			if v.Status == StatusRefused && v.Code == "" {
				code := refusal.OfEarlierRelease(v.Reason)
				v.Code, v.Retry = string(code), code.Retry()
			}
		}
		attempts.Answered()
		verdicts, txs = append(verdicts, res.Verdicts...), txs[count:]
	}
	return verdicts, nil
}

// noEffect marks the error of a request that the node has certainly not carried out.
type noEffect struct{ error }

func (e noEffect) Unwrap() error { return e.error }

// HadNoEffect reports whether an error of Submit proves that the node has not carried out the request that has failed.
func HadNoEffect(err error) bool {
	_, ok := errors.AsType[noEffect](err)
	return ok
}

// maxRequestSize is the maximum size of the transactions in one request of a client, in bytes. It is less than
// 1 MiB, since nginx refuses larger requests by default.
const maxRequestSize = 1<<20 - 4<<10

// SubmitBatch returns the number of transactions to send in the next request. It is at least one.
func SubmitBatch(txs []*block.Tx) int {
	const fieldOverhead = 5 // maximum size of the field number and the length before a transaction
	size := 0
	for i, t := range txs {
		size += t.Size() + fieldOverhead
		full := i == codec.MaxTxs || size > maxRequestSize
		if i > 0 && full {
			return i
		}
	}
	return len(txs)
}
