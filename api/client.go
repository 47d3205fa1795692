package api

import (
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"net"
	"strings"
	"time"

	"connectrpc.com/connect"

	"grapevine/api/apipb"
	"grapevine/api/apipb/apipbconnect"
	"grapevine/block"
	"grapevine/chain"
	"grapevine/internal/apiconn"
	"grapevine/internal/refusal"
)

// Client is a client of a node's API. It is safe for concurrent use. All calls of a Client share one
// connection.
type Client struct {
	node apipbconnect.NodeClient
	conn *apiconn.Conn
	addr string
	wait *int64 // nanoseconds, see WithWait; nil: none
}

// Dial returns a client of the node at addr, which is host:port, or a URL that begins with http:// or
// https://. The client connects at the first call. There may be a proxy between the client and the node. If addr has
// user:password@ before the host, the client sends them by basic authentication, and never prints the password.
// On the node's machine, a process that can read the node's cookie file is the operator, and needs no credentials.
func Dial(addr string) *Client { return dial(addr, nil) }

func dial(addr string, dial func(ctx context.Context, network, addr string) (net.Conn, error)) *Client {
	conn, err := apiconn.New(addr, apiconn.Config{Dial: dial})
	if err != nil {
		panic(err) // only credentials can be invalid
	}
	return newClient(conn)
}

// Credentials are what a client authenticates with, and how it verifies the node. All are optional.
type Credentials struct {
	// Token is a token of the node, from peer token create.
	Token string
	// CAFile is a PEM file with the certificates to trust instead of the system's.
	CAFile string
	// Fingerprint pins the node's certificate by its SHA-256 in hexadecimal. It may list several, with commas between them.
	Fingerprint string
	// CertFile and KeyFile are PEM files with a client certificate and its key.
	CertFile, KeyFile string
	// AllowCleartext allows a token without TLS to a host that is not loopback.
	AllowCleartext bool
}

// DialWith is like Dial, with credentials. An address without a scheme means https:// if there is a CA, a fingerprint or a client
// certificate, or if the token would otherwise leave the machine in clear text.
func DialWith(addr string, c Credentials) (*Client, error) {
	conn, err := apiconn.New(addr, apiconn.Config{
		Token: c.Token, CAFile: c.CAFile, Fingerprint: c.Fingerprint, CertFile: c.CertFile, KeyFile: c.KeyFile, AllowCleartext: c.AllowCleartext,
	})
	if err != nil {
		return nil, err
	}
	return newClient(conn), nil
}

func newClient(conn *apiconn.Conn) *Client {
	return &Client{node: apipbconnect.NewNodeClient(conn.HTTP, conn.URL, connect.WithReadMaxBytes(maxAnswerBytes)), conn: conn, addr: conn.Addr}
}

// Addr returns the address that Dial was given, with xxxxx in place of a password.
func (c *Client) Addr() string { return c.addr }

// WithWait returns a client that shares the connection, and whose methods Submit and Tx wait until the transactions are committed: in
// each request for the given time, which is a minute at most. The answers then have the status StatusCommitted, a height and an index.
// It is no error if the time passes. Nodes of earlier releases answer at once.
func (c *Client) WithWait(wait time.Duration) *Client {
	waiting := *c
	waiting.wait = new(wait.Nanoseconds())
	return &waiting
}

// Close closes the connection. Open streams are not closed.
func (c *Client) Close() { c.conn.Close() }

// Submit submits transactions, in as many requests as necessary. It returns the node's verdict on each
// transaction. If a request fails, it returns the error, and the verdicts from the requests before. Nodes of earlier releases
// send no codes: Submit adds Code and Retry to their temporary refusals.
func (c *Client) Submit(ctx context.Context, txs ...*block.Tx) ([]*apipb.TxVerdict, error) {
	verdicts := make([]*apipb.TxVerdict, 0, len(txs))
	for len(txs) > 0 {
		n := submitBatch(txs)
		req := &apipb.SubmitTxsRequest{Txs: make([][]byte, n), Wait: c.wait}
		for i, t := range txs[:n] {
			req.Txs[i] = t.Bytes()
		}
		res, err := c.node.SubmitTxs(ctx, connect.NewRequest(req))
		if err != nil {
			return verdicts, c.explain(err)
		}
		if len(res.Msg.Verdicts) != n {
			return verdicts, fmt.Errorf("node at %s: %d verdicts on %d transactions", c.addr, len(res.Msg.Verdicts), n)
		}
		for _, v := range res.Msg.Verdicts {
			if v.Status == StatusRefused && v.Code == "" {
				code := refusal.OfEarlierRelease(v.Reason)
				v.Code, v.Retry = string(code), code.Retry()
			}
		}
		verdicts, txs = append(verdicts, res.Msg.Verdicts...), txs[n:]
	}
	return verdicts, nil
}

// maxRequestSize is the maximum size of the transactions in one request of a client, in bytes. It is less than
// 1 MiB, since nginx refuses larger requests by default.
const maxRequestSize = 1<<20 - 4<<10

// submitBatch returns the number of transactions to send in the next request. It is at least one.
func submitBatch(txs []*block.Tx) int {
	const fieldOverhead = 5 // maximum size of the field number and the length before a transaction
	size := 0
	for i, t := range txs {
		size += t.Size() + fieldOverhead
		full := i == MaxSubmitTxs || size > maxRequestSize
		if i > 0 && full {
			return i
		}
	}
	return len(txs)
}

// Tx looks up a transaction. If the node does not know the transaction, Tx returns no error, but the status
// StatusUnknown or StatusUndetermined.
func (c *Client) Tx(ctx context.Context, id block.ID) (*apipb.GetTxResponse, error) {
	return call(ctx, c, c.node.GetTx, &apipb.GetTxRequest{Id: id.String(), Wait: c.wait})
}

// FindTx is like Tx, for an ID in hexadecimal. For a transaction in the chain, the first 8 or more digits
// suffice. If no ID has these first digits, NotFound(err) is true.
func (c *Client) FindTx(ctx context.Context, id string) (*apipb.GetTxResponse, error) {
	return call(ctx, c, c.node.GetTx, &apipb.GetTxRequest{Id: id})
}

// TxProof returns the canonical bytes of a proof that a transaction is in a block: see package proof. The first 8 or more digits of the
// ID suffice. If the transaction is in no block, NotFound(err) is true.
func (c *Client) TxProof(ctx context.Context, id string) ([]byte, error) {
	res, err := call(ctx, c, c.node.GetTxProof, &apipb.GetTxProofRequest{Id: id})
	return res.GetProof(), err
}

// Query reads the state of the node's application. A code other than 0 in the answer is no error.
func (c *Client) Query(ctx context.Context, req *apipb.QueryRequest) (*apipb.QueryResponse, error) {
	return call(ctx, c, c.node.Query, req)
}

// Block returns a block of the chain. If the chain does not have it, NotFound(err) is true.
func (c *Client) Block(ctx context.Context, req *apipb.GetBlockRequest) (*apipb.Block, error) {
	res, err := call(ctx, c, c.node.GetBlock, req)
	return res.GetBlock(), err
}

// Snapshot returns what a peer needs to begin after the block at a height, without the blocks up to it. It is not verified.
func (c *Client) Snapshot(ctx context.Context, height uint64) (*chain.Snapshot, error) {
	res, err := call(ctx, c, c.node.GetSnapshot, &apipb.GetSnapshotRequest{Height: height})
	if err != nil {
		return nil, err
	}
	return chain.DecodeSnapshot(res.Snapshot)
}

// PruneLedger deletes the blocks of the node that keep does not keep. The node allows that only to a process that can read the cookie
// file in its directory, and that connects to its own address: see Config.Dir.
func (c *Client) PruneLedger(ctx context.Context, keep string) (*apipb.PruneLedgerResponse, error) {
	return call(ctx, c, c.node.PruneLedger, &apipb.PruneLedgerRequest{Keep: keep})
}

// Members returns the peers that the node knows.
func (c *Client) Members(ctx context.Context) (*apipb.GetMembersResponse, error) {
	return call(ctx, c, c.node.GetMembers, &apipb.GetMembersRequest{})
}

// Member returns details of a member, and the reason for its state. If the node does not know the member,
// NotFound(err) is true.
func (c *Client) Member(ctx context.Context, peerID string) (*apipb.GetMemberResponse, error) {
	return call(ctx, c, c.node.GetMember, &apipb.GetMemberRequest{PeerId: peerID})
}

// Network returns the state of the network, as estimated from all live members.
func (c *Client) Network(ctx context.Context) (*apipb.GetNetworkResponse, error) {
	return call(ctx, c, c.node.GetNetwork, &apipb.GetNetworkRequest{})
}

// Status returns the node's status.
func (c *Client) Status(ctx context.Context) (*apipb.GetStatusResponse, error) {
	return call(ctx, c, c.node.GetStatus, &apipb.GetStatusRequest{})
}

// Rules returns the network's rules at a height, and the last changes that led to them. Height 0 means the next block. If
// before is not 0, the answer has only changes from below this height.
func (c *Client) Rules(ctx context.Context, height, before uint64) (*apipb.GetRulesResponse, error) {
	return call(ctx, c, c.node.GetRules, &apipb.GetRulesRequest{Height: height, Before: before})
}

// FreezeOrderer makes the node's orderer sign nothing more in its set, at the signed request of the administrators. It returns the
// orderer's signed answer, and the blocks in its log that are not sealed.
func (c *Client) FreezeOrderer(ctx context.Context, request []byte) (*apipb.FreezeOrdererResponse, error) {
	return call(ctx, c, c.node.FreezeOrderer, &apipb.FreezeOrdererRequest{Request: request})
}

// DraftRecovery returns the unsigned header of the closing block by which administrators replace lost orderers.
func (c *Client) DraftRecovery(ctx context.Context, req *apipb.DraftRecoveryRequest) ([]byte, error) {
	res, err := call(ctx, c, c.node.DraftRecovery, req)
	return res.GetHeader(), err
}

// SubmitRecovery submits blocks that the administrators have sealed, each followed by its seal. It returns when they are in the node's
// chain.
func (c *Client) SubmitRecovery(ctx context.Context, blocks [][]byte) error {
	_, err := call(ctx, c, c.node.SubmitRecovery, &apipb.SubmitRecoveryRequest{Blocks: blocks})
	return err
}

// Watch yields every block from a height on, in order and without gaps, until ctx is done or the loop
// ends. If an error occurs, it is the last item.
func (c *Client) Watch(ctx context.Context, req *apipb.WatchBlocksRequest) iter.Seq2[*apipb.Block, error] {
	req = &apipb.WatchBlocksRequest{From: req.From, Txs: req.Txs, Raw: req.Raw, Heartbeats: true}
	return func(yield func(*apipb.Block, error) bool) {
		for res, err := range messages(ctx, c, func(ctx context.Context) (*connect.ServerStreamForClient[apipb.WatchBlocksResponse], error) {
			return c.node.WatchBlocks(ctx, connect.NewRequest(req))
		}) {
			isHeartbeat := err == nil && res.Block == nil
			if !isHeartbeat && !yield(res.GetBlock(), err) {
				return
			}
		}
	}
}

// SendEvent sends an event to all members, signed by the node.
func (c *Client) SendEvent(ctx context.Context, name string, payload []byte) error {
	_, err := call(ctx, c, c.node.SendEvent, &apipb.SendEventRequest{Name: name, Payload: payload})
	return err
}

// WatchEvents yields the events that members send from now on, until ctx is done or the loop ends. If an error
// occurs, it is the last item.
func (c *Client) WatchEvents(ctx context.Context) iter.Seq2[*apipb.Event, error] {
	return func(yield func(*apipb.Event, error) bool) {
		for e, err := range messages(ctx, c, func(ctx context.Context) (*connect.ServerStreamForClient[apipb.Event], error) {
			return c.node.WatchEvents(ctx, connect.NewRequest(&apipb.WatchEventsRequest{Heartbeats: true}))
		}) {
			isHeartbeat := err == nil && e.PeerId == ""
			if !isHeartbeat && !yield(e, err) {
				return
			}
		}
	}
}

// WatchArrivals yields the arrivals of blocks at the peers, until ctx is done or the loop ends. If from is not 0, it first
// yields earlier arrivals that the node still has in memory, of blocks from height from on. It also yields the arrivals in
// pools of the transactions with the given IDs, which can be at most 8. If an error occurs, it is the last item.
func (c *Client) WatchArrivals(ctx context.Context, from uint64, txs ...string) iter.Seq2[*apipb.WatchArrivalsResponse, error] {
	return func(yield func(*apipb.WatchArrivalsResponse, error) bool) {
		for res, err := range messages(ctx, c, func(ctx context.Context) (*connect.ServerStreamForClient[apipb.WatchArrivalsResponse], error) {
			return c.node.WatchArrivals(ctx, connect.NewRequest(&apipb.WatchArrivalsRequest{From: from, Txs: txs, Heartbeats: true}))
		}) {
			isHeartbeat := err == nil && len(res.Arrivals)+len(res.Pooled) == 0
			if !isHeartbeat && !yield(res, err) {
				return
			}
		}
	}
}

// messages yields the messages of a stream, and then the error that ended it.
func messages[M any](ctx context.Context, c *Client, open func(context.Context) (*connect.ServerStreamForClient[M], error)) iter.Seq2[*M, error] {
	return func(yield func(*M, error) bool) {
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		stream, err := open(ctx)
		if err != nil {
			awaitDeadline(ctx, err)
			yield(nil, c.explain(err))
			return
		}
		defer stream.Close()
		for stream.Receive() {
			if !yield(stream.Msg(), nil) {
				return
			}
		}
		err = stream.Err()
		if err == nil {
			err = errors.New("the stream ended")
		}
		awaitDeadline(ctx, err)
		yield(nil, c.explain(err))
	}
}

// NotFound reports whether an error is the answer of a node that does not have the requested object.
func NotFound(err error) bool { return err != nil && connect.CodeOf(err) == connect.CodeNotFound }

// call calls a method of the service that returns one message.
func call[Req, Res any](ctx context.Context, c *Client, method func(context.Context, *connect.Request[Req]) (*connect.Response[Res], error), req *Req) (*Res, error) {
	res, err := method(ctx, connect.NewRequest(req))
	if err != nil {
		awaitDeadline(ctx, err)
		return nil, c.explain(err)
	}
	return res.Msg, nil
}

// explain adds the node's address to an error, and if possible a remedy.
func (c *Client) explain(err error) error {
	var netErr *net.OpError
	isNetErr := errors.As(err, &netErr)
	if isNetErr && netErr.Op == "dial" && !errors.Is(err, context.Canceled) {
		return fmt.Errorf("no peer answers at %s: is it running? peer start, or --api ADDR, or --peer I for one of a testnet: %w", c.addr, err)
	}
	if errors.Is(err, io.ErrUnexpectedEOF) || errors.Is(err, io.EOF) || isNetErr {
		return connect.NewError(connect.CodeUnavailable, fmt.Errorf("the peer at %s has closed the connection: is it running, also behind a tunnel or proxy? %w", c.addr, err))
	}
	if e, ok := errors.AsType[*connect.Error](err); ok && connect.IsWireError(err) && e.Code() == connect.CodeUnimplemented {
		if path, isUnknownMethod := strings.CutPrefix(e.Message(), "no method "); isUnknownMethod {
			path, _, _ = strings.Cut(path, ":")
			return connect.NewError(e.Code(), fmt.Errorf("the software of the node at %s is older than this program, and lacks the method %s: upgrade the node, or ask another one", c.addr, path))
		}
	}
	if !connect.IsWireError(err) { // the answer does not come from a node, but maybe from a proxy
		for status, advice := range proxyErrors {
			if strings.Contains(err.Error(), status) {
				return fmt.Errorf("node at %s: %w: %s", c.addr, err, advice)
			}
		}
	}
	return fmt.Errorf("node at %s: %w", c.addr, err)
}

// proxyErrors has remedies for errors of proxies, by HTTP status.
var proxyErrors = map[string]string{
	"404 Not Found":                "give the address of a node's API, with the path under which a proxy has it",
	"405 Method Not Allowed":       "give the address of a node's API, with the path under which a proxy has it",
	"413 Request Entity Too Large": "a proxy refuses requests of this size (nginx: client_max_body_size)",
	"502 Bad Gateway":              "a proxy does not reach the node behind it: is the node running?",
	"503 Service Unavailable":      "a proxy has no node that is ready",
	"504 Gateway Time":             "the node did not answer within the time-out of a proxy (nginx: proxy_read_timeout)",
}
