package api

import (
	"context"
	"iter"
	"net"
	"time"

	"connectrpc.com/connect"

	"grapevine/api/apipb"
	"grapevine/api/apipb/apipbconnect"
	"grapevine/block"
	"grapevine/chain"
	"grapevine/internal/client/apicall"
	"grapevine/internal/client/apiconn"
)

// Client is a client of a node's API. It is safe for concurrent use. All calls of a Client share one
// connection.
type Client struct {
	handle
	node apipbconnect.NodeClient
	conn *apiconn.Conn
}

// handle lets other packages of this module use a Client's connection, without an exported name.
type handle = apicall.Handle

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
// certificate, or if the token would otherwise leave the machine in clear text. Requests fail if a new connection stays silent for 10 s,
// or an open one answers no ping.
func DialWith(addr string, c Credentials) (*Client, error) {
	conn, err := apiconn.New(addr, apiconn.Config{
		Token: c.Token, CAFile: c.CAFile, Fingerprint: c.Fingerprint, CertFile: c.CertFile, KeyFile: c.KeyFile, AllowCleartext: c.AllowCleartext,
		CloseSilent: true,
	})
	if err != nil {
		return nil, err
	}
	return newClient(conn), nil
}

func newClient(conn *apiconn.Conn) *Client {
	n := apicall.New(conn)
	return &Client{handle: n.Handle(0), node: n.RPC, conn: conn}
}

// Addr returns the address that Dial was given, with xxxxx in place of a password.
func (c *Client) Addr() string { return c.conn.Addr }

// WithWait returns a client that shares the connection, and whose methods Submit and Tx wait until the transactions are committed: in
// each request for the given time, which is a minute at most. The answers then have the status StatusCommitted, a height and an index.
// It is no error if the time passes. Nodes of earlier releases answer at once.
func (c *Client) WithWait(wait time.Duration) *Client {
	waiting := *c
	waiting.handle = apicall.Of(c).Handle(wait)
	return &waiting
}

// Close closes the connection. Open streams are not closed.
func (c *Client) Close() { c.conn.Close() }

// Submit submits transactions, in as many requests as necessary. It returns the node's verdict on each
// transaction. If a request fails, it returns the error, and the verdicts from the requests before. Nodes of earlier releases
// send no codes: Submit adds Code and Retry to their temporary refusals.
func (c *Client) Submit(ctx context.Context, txs ...*block.Tx) ([]*apipb.TxVerdict, error) {
	return apicall.Of(c).Submit(ctx, apicall.WaitOf(c), txs)
}

// Tx looks up a transaction. If the node does not know the transaction, Tx returns no error, but the status
// StatusUnknown or StatusUndetermined.
func (c *Client) Tx(ctx context.Context, id block.ID) (*apipb.GetTxResponse, error) {
	return apicall.Of(c).Tx(ctx, id, apicall.WaitOf(c))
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
	return apicall.Of(c).Blocks(ctx, req)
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
		for e, err := range apicall.Messages(ctx, apicall.Of(c), c.node.WatchEvents, &apipb.WatchEventsRequest{Heartbeats: true}) {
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
		for res, err := range apicall.Messages(ctx, apicall.Of(c), c.node.WatchArrivals, &apipb.WatchArrivalsRequest{From: from, Txs: txs, Heartbeats: true}) {
			isHeartbeat := err == nil && len(res.Arrivals)+len(res.Pooled) == 0
			if !isHeartbeat && !yield(res, err) {
				return
			}
		}
	}
}

// NotFound reports whether an error is the answer of a node that does not have the requested object.
func NotFound(err error) bool { return err != nil && connect.CodeOf(err) == connect.CodeNotFound }

// call calls a method of the service that returns one message.
func call[Req, Res any](ctx context.Context, c *Client, method func(context.Context, *connect.Request[Req]) (*connect.Response[Res], error), req *Req) (*Res, error) {
	return apicall.Call(ctx, apicall.Of(c), method, req)
}
