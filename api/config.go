package api

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"grapevine/api/apipb"
	"grapevine/api/codec"
	"grapevine/block"
	"grapevine/dissemination/arrival"
	"grapevine/genesis"
	"grapevine/internal/api/turns"
	"grapevine/internal/text/refusal"
	"grapevine/ledger"
	"grapevine/mempool"
	"grapevine/proof"
)

// ErrStopping is the error of Config.Submit while the node stops. Clients get the code unavailable, and can turn to another node.
var ErrStopping = errors.New("the node is stopping")

// Config configures the API. Genesis, Ledger, Pool and Submit are required.
type Config struct {
	// Listen is the address to listen on, as host:port. "" means DefaultListen. Port 0 means any free
	// port.
	Listen string
	// Public allows an address that is not a loopback address.
	Public bool
	// MemoryLimit is the memory of the whole node, in bytes. Below 1 GiB, fewer requests and answers are in memory at once. Zero means
	// no limit.
	MemoryLimit int64
	// Listener accepts the connections, for example a Memory. If it is nil, the server opens a socket
	// at Listen.
	Listener net.Listener
	// Hosts are additional host names that requests may contain, without ports, such as the name of a
	// service in a cluster. Localhost and IP addresses are always allowed.
	Hosts []string
	// Dir is the node's directory. The server writes the file api.cookie there, whose first line is the operator's bearer token. Only
	// the operator may delete blocks. If Dir is empty, nobody is the operator.
	Dir string
	// OpenPrune lets every client delete blocks, unless Public is set.
	OpenPrune bool
	// Restricted lets only the operator read profiles, send events, set tags and make the leader step down.
	Restricted bool
	// Access has TLS, tokens and origins. If the node authenticates, OpenPrune and Restricted have no effect.
	Access Access

	Genesis *genesis.Genesis
	Ledger  *ledger.Ledger
	Pool    *mempool.Pool
	// Submit checks decoded transactions, adds the valid ones to the pool, and returns a verdict
	// on each transaction. A refusal may match block.ErrExpired only if no block has the transaction.
	Submit func(ctx context.Context, txs []*block.Tx) ([]mempool.Verdict, error)

	// Status, Members, Member, Network and Facts return the node's data for answers. Facts returns
	// how the block at a height arrived. If a function is nil, its data is missing in the answers.
	Status  func() Status
	Members func() []Member
	Member  func(peerID string) *apipb.GetMemberResponse // returns nil for an unknown member
	Network func() *apipb.GetNetworkResponse
	Facts   func(height uint64) (arrival.Accepted, bool)
	// Tell sends an event to all members. Events has the received events. Nil means that there are no events.
	Tell   func(name string, payload []byte) error
	Events *Events
	// Arrivals has the arrivals of blocks at the peers. Nil means that there are no arrivals. Observe is called with true
	// when the first stream of arrivals begins, and with false when the last stream ends. Optional.
	Arrivals *Arrivals
	Observe  func(on bool)
	// TrackTxs is called with the tracked transactions of all streams when these have changed. From then on, the node must
	// add the arrivals of these transactions in pools to Arrivals. Optional.
	TrackTxs func(txs []block.ID)
	// App serves results and queries. Optional.
	App Application
	// ProveState and ProveResult return verified proofs of the state after a block, and of a transaction's result. Optional.
	ProveState  func(ctx context.Context, height uint64) (*proof.Result, error)
	ProveResult func(ctx context.Context, place ledger.Place) (*proof.Result, error)
	// SetTags removes some tags of the node, then sets some, and returns all of them. An error means that the result is invalid. Optional.
	SetTags func(set map[string]string, remove []string) (map[string]string, error)
	// StepDown makes the node hand over its role as the leader, and returns the new leader. Optional.
	StepDown func(context.Context) (block.PublicKey, error)
	// TestConnections asks members whether they reach each other. An error means that the list is invalid. Optional.
	TestConnections func(ctx context.Context, peers []block.PublicKey) ([]*apipb.PeerPair, error)
	// Recovery lets administrators replace lost orderers. Optional.
	Recovery Recovery
	// Prune deletes the blocks that the argument does not keep. Optional.
	Prune func(ledger.Keep) error
	// Ready returns the reason why the node is not ready, or nil if it is ready. If Ready is nil, the
	// node is always ready.
	Ready func() error
	// Note returns the reason why transactions are currently not ordered although this node is ready,
	// or "". Optional.
	Note func() string
	// Gatherer has the metrics for /metrics. Nil means no metrics.
	Gatherer prometheus.Gatherer
	// OnRefusal is called with Connect's code for each request that is refused for its credentials, host or origin, and with
	// "too_many_streams" for each stream beyond the limit. Optional.
	OnRefusal func(code string)
	// OnOverload is called for each submission that has waited long for the processor. Optional.
	OnOverload func()
	// Logger receives errors and warnings. Nil discards them.
	Logger *slog.Logger

	// Stall is the maximum time in which a client reads nothing of an answer, or sends nothing of a
	// request. After that the client is disconnected. Zero means 10 s.
	Stall time.Duration
	// Grace is the maximum time that Run waits for running requests at shutdown. Zero means 5 s.
	Grace time.Duration

	isProcessorBusy func() bool // nil, except in tests
}

// DefaultListen is the default of Config.Listen.
const DefaultListen = "127.0.0.1:9700"

// The limits of one SubmitTxs request. They limit the memory for the request. Larger requests would not
// be more efficient.
const (
	MaxSubmitTxs   = codec.MaxTxs
	MaxSubmitBytes = 4 << 20
)

const (
	// maxRequestBytes is the maximum size of a request with transactions. It suffices for MaxSubmitBytes in base64 with
	// the JSON syntax.
	maxRequestBytes = MaxSubmitBytes*4/3 + 64<<10
	// maxSmallRequest is the same for requests without transactions. The largest has the signatures of all administrators.
	maxSmallRequest = 32 << 10
	// maxRecoveryBytes is the same for requests with the last blocks of lost orderers. It suffices for seven of the largest
	// blocks with the default limits. Larger requests could exceed an address's share of the memory for requests.
	maxRecoveryBytes = 32 << 20
	// maxScrapes is the maximum number of concurrent requests for /metrics. One address can have half
	// of them.
	maxScrapes = 8
	// maxStreams is the maximum number of open streams. One address can have half of them. The limit
	// is necessary because a stream without data has no time-out.
	maxStreams = 128
	// maxPerConn is the maximum number of concurrent requests on an HTTP/2 connection. A request
	// whose body does not arrive takes about 10 KiB, which maxRequestMemory does not include. For one
	// address this is at most 40 MB.
	maxPerConn = 64
	// headerTimeout is the maximum time for receiving the headers of a request. bodyTimeout is the
	// maximum time for receiving the body. It suffices for MaxSubmitBytes at 1.5 Mbit/s. In
	// addition, Config.Stall limits each pause.
	headerTimeout = 10 * time.Second
	bodyTimeout   = 30 * time.Second
	idleTimeout   = 2 * time.Minute
)

// Status is the part of a node's status that is not in the ledger, the pool or the genesis.
type Status struct {
	PeerID     string
	Name       string // as in Member
	Software   string
	Mode       string
	Fanout     int           // 0: computed from the network's size
	PullEvery  time.Duration // 0: the default
	LogGossip  bool
	Addrs      []string // multiaddrs on which the node listens, with its peer ID
	Neighbours int
	Started    time.Time
	// Orderers is what the node knows about the orderers. Leader is the peer ID of the orderer that makes the blocks, or "" if
	// it is unknown. Term is Raft's term. It is zero unless the node is an orderer of Raft.
	Orderers []Orderer
	Leader   string
	Term     uint64
	// BFT is nil unless the node is an orderer of BFT.
	BFT *apipb.BFTStatus
	// Warning says that no further orderer may fail. Otherwise it is empty.
	Warning string
	// Halted is the reason why the node appends no more blocks until the administrators decide; nil: it goes on.
	Halted error
	// Backfill describes the old blocks that the node fetches, or that it cannot find; empty: none.
	Backfill string
	// Bottleneck is what limits the throughput now. BlockLimit is the largest body that the next block may have, or zero
	// unless the node makes the blocks.
	Bottleneck string
	BlockLimit int
}

// Orderer is a peer that may make blocks.
type Orderer struct {
	PeerID    string
	Name      string // as in Member
	Reachable bool   // the node has received something from the orderer recently, or is the orderer
	State     string // as in Member
	Silent    time.Duration
	Behind    uint64        // number of blocks that the orderer lacks
	LastHeard time.Duration // time since the orderer's last sign of life; zero: there was none, or the node is this orderer
	Addr      string        // multiaddr; empty: unknown

	MissedVotes uint64 // number of blocks since its last vote; zero unless the node is an orderer of BFT
	NotVoting   bool   // it is reachable, and the node knows that it does not vote
	// NotConnected means that it is reachable through others, but the node, an orderer too, has no connection to it.
	NotConnected bool
}

// Member is a peer that the node knows.
type Member struct {
	PeerID       string
	State        string
	Neighbour    bool
	Addrs        []string
	Height, Base uint64
	Software     string
	Silent       time.Duration // time since the member was last heard, if this time is unusually long; otherwise zero
	Self         bool          // the member is this node
	Protocol     uint32        // highest protocol version of a neighbour, or of this node; zero: unknown
	Ahead        time.Duration // time by which a neighbour's clock is ahead of this node's clock; zero: no certain difference
	RoundTrip    time.Duration // shortest recent round-trip time to a neighbour; zero: unknown

	Name string            // the name that the member claims, if it is safe to display
	Tags map[string]string // what the member publishes about itself
}

// The status of a submitted transaction.
const (
	StatusAccepted  = "accepted"  // the transaction is in the node's journal, and is sent to other peers
	StatusDuplicate = "duplicate" // the transaction was already in the pool
	StatusCommitted = "committed" // the transaction is in the chain; also the status of a looked-up transaction
	StatusRefused   = "refused"
)

// The status of a looked-up transaction, besides StatusCommitted.
const (
	StatusPending = "pending" // the transaction is in the pool
	StatusUnknown = "unknown" // the transaction is neither in the pool nor in the chain
	// StatusUndetermined means that the transaction is neither in the pool nor in a block that the node has indexed. An older
	// block may have it.
	StatusUndetermined = "undetermined"
)

// CodeExpired is the code of the only refusal after which a payload can be signed again without the risk that it is committed twice.
// docs/clients.md lists the other codes.
const CodeExpired = string(refusal.Expired)

// The forms in which an answer includes a block's transactions: not at all, as IDs, or with all fields.
const (
	TxsNone = "none"
	TxsIDs  = "ids"
	TxsFull = "full"
)

func (c Config) withDefaults() Config {
	c.Listen = cmp.Or(c.Listen, DefaultListen)
	if c.Status == nil {
		c.Status = func() Status { return Status{} }
	}
	if c.Members == nil {
		c.Members = func() []Member { return nil }
	}
	if c.Member == nil {
		c.Member = func(string) *apipb.GetMemberResponse { return nil }
	}
	if c.Network == nil {
		c.Network = func() *apipb.GetNetworkResponse { return &apipb.GetNetworkResponse{} }
	}
	if c.Tell == nil {
		c.Tell = func(string, []byte) error {
			return errors.New("this node sends no events")
		}
	}
	c.Events = cmp.Or(c.Events, NewEvents())
	c.Arrivals = cmp.Or(c.Arrivals, NewArrivals())
	if c.Observe == nil {
		c.Observe = func(bool) {}
	}
	if c.TrackTxs == nil {
		c.TrackTxs = func([]block.ID) {}
	}
	if c.Facts == nil {
		c.Facts = func(uint64) (arrival.Accepted, bool) { return arrival.Accepted{}, false }
	}
	if c.Ready == nil {
		c.Ready = func() error { return nil }
	}
	if c.Note == nil {
		c.Note = func() string { return "" }
	}
	if c.Gatherer == nil {
		c.Gatherer = prometheus.NewRegistry()
	}
	if c.OnOverload == nil {
		c.OnOverload = func() {}
	}
	if c.isProcessorBusy == nil {
		c.isProcessorBusy = turns.IsProcessorBusy
	}
	if c.OnRefusal == nil {
		c.OnRefusal = func(string) {}
	}
	c.Logger = cmp.Or(c.Logger, slog.New(slog.DiscardHandler))
	c.Stall = cmp.Or(c.Stall, 10*time.Second)
	c.Grace = cmp.Or(c.Grace, 5*time.Second)
	return c
}

func (c Config) validate() error {
	switch {
	case c.Genesis == nil:
		return errors.New("api: Config.Genesis is nil")
	case c.Ledger == nil:
		return errors.New("api: Config.Ledger is nil")
	case c.Pool == nil:
		return errors.New("api: Config.Pool is nil")
	case c.Submit == nil:
		return errors.New("api: Config.Submit is nil")
	}
	return CheckHosts(c.Hosts)
}

// CheckHosts returns an error if an entry is not a host name without a port. The error includes the entry and
// the correct form.
func CheckHosts(hosts []string) error {
	for _, h := range hosts {
		switch {
		case strings.ContainsAny(h, "/ *") || h == "":
			return fmt.Errorf("api_hosts: %q is not a host name: want one such as peer0 or peer0.example.com", h)
		case net.ParseIP(h) != nil:
			return fmt.Errorf("api_hosts: %q is an address, and addresses are always allowed: leave it out", h)
		case !strings.EqualFold(h, hostName(h)): // there is a port or a final dot
			return fmt.Errorf("api_hosts: %q: write the name alone, as %s", h, hostName(h))
		}
	}
	return nil
}
