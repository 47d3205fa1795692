package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"sync"
	"time"

	"grapevine/api/apipb"
	"grapevine/app"
	"grapevine/block"
	"grapevine/block/sig"
	"grapevine/internal/client/apicall"
	"grapevine/internal/client/apiconn"
	"grapevine/internal/client/failover"
)

const defaultPatience = time.Minute

// Config describes a client. Only Peers is required.
type Config struct {
	// Peers are the addresses of the peers' APIs, in the order of preference: host:port, or URLs.
	Peers []string
	// Key signs transactions. A client without one can only read, and commit what others have signed.
	Key sig.Key
	// Network is the ID of the network's genesis. Zero means that of the peers, which must agree.
	Network block.ID
	// Patience is how long a call or a stream continues while no peer answers, or all are busy. Zero means a minute.
	// With busy peers it counts from the last success of any submission of this client.
	Patience time.Duration
	// Logger gets a warning if a stream begins beyond the end of the chain. Nil means slog.Default().
	Logger *slog.Logger

	// Token is a bearer token for all peers.
	Token string
	// Tokens has the tokens of peers that need another one, by their addresses in Peers. An empty one means none.
	Tokens map[string]string
	// CAFile is a PEM file with the certificates to trust instead of the system's.
	CAFile string
	// Fingerprint pins the peers' certificates by their SHA-256 in hexadecimal, with commas between them.
	Fingerprint string
	// Fingerprints replaces Fingerprint for single peers, by their addresses in Peers. A peer with a token or password of its own needs an
	// entry if Fingerprint or CAFile has several certificates, since their owners could pose as that peer.
	Fingerprints map[string]string
	// CertFile and KeyFile are PEM files with a client certificate and its key.
	CertFile, KeyFile string
	// AllowCleartext allows a token without TLS to a host that is not loopback.
	AllowCleartext bool
	// Dial opens connections, as that of http.Transport does. Nil means TCP, with TLS through the proxy that HTTPS_PROXY and NO_PROXY select.
	Dial func(ctx context.Context, network, addr string) (net.Conn, error)
}

// Client is a client of a network. It is safe for concurrent use.
type Client struct {
	handle
	peers  *failover.Peers
	key    sig.Key
	logger *slog.Logger // nil: the default

	statusTurn chan struct{} // a lock: see recentStatus

	mu       sync.Mutex               // guards all below
	status   *apipb.GetStatusResponse // the last one, for signing
	statusAt time.Time
	floor    uint64 // the highest height of this client's commits and answers
}

// handle lets package proofs use a Client's peers, without an exported name.
type handle = failover.Handle

// New returns a client. It reads the files of cfg, and connects at the first call.
func New(cfg Config) (*Client, error) {
	if len(cfg.Peers) == 0 {
		return nil, errors.New("client.Config.Peers is empty: want the address of a peer's API, such as 127.0.0.1:9700")
	}
	if cfg.Patience < 0 {
		return nil, fmt.Errorf("client.Config.Patience is %v: want a positive time, or 0 for a minute", cfg.Patience)
	}
	for field, byAddr := range map[string]map[string]string{"Tokens": cfg.Tokens, "Fingerprints": cfg.Fingerprints} {
		for addr := range byAddr {
			if !slices.Contains(cfg.Peers, addr) { // else its peer would silently get the setting for all; it is not quoted, for its password
				return nil, fmt.Errorf("client.Config.%s has an address that is not in Peers: spell it in the same way", field)
			}
		}
	}
	peers := failover.Config{Network: cfg.Network, Patience: cmp.Or(cfg.Patience, defaultPatience)}
	for i, addr := range cfg.Peers {
		if addr == "" {
			return nil, fmt.Errorf("client.Config.Peers[%d] is empty: want the address of a peer's API, such as 127.0.0.1:9700", i)
		}
		if err := apiconn.CheckNotList(addr); err != nil {
			return nil, fmt.Errorf("client.Config.Peers[%d], which takes one address: %w", i, err)
		}
		conn, err := cfg.connect(i)
		if err != nil {
			return nil, err
		}
		peers.Nodes = append(peers.Nodes, apicall.New(conn))
	}
	p := failover.New(peers)
	return &Client{handle: p.Handle(), peers: p, key: cfg.Key, logger: cfg.Logger, statusTurn: make(chan struct{}, 1)}, nil
}

// connect returns a connection to the peer with an index.
func (cfg Config) connect(i int) (*apiconn.Conn, error) {
	addr := cfg.Peers[i]
	token, hasOwn := cfg.Tokens[addr]
	if !hasOwn {
		token = cfg.Token
	}
	c := apiconn.Config{
		Token: token, CAFile: cfg.CAFile, Fingerprint: cmp.Or(cfg.Fingerprints[addr], cfg.Fingerprint),
		CertFile: cfg.CertFile, KeyFile: cfg.KeyFile, AllowCleartext: cfg.AllowCleartext, Dial: cfg.Dial,
		CloseSilent: true, ConnectInTurn: true,
	}
	isOwn := token != "" && len(cfg.Tokens) > 0 || apiconn.HasOwnPassword(addr, cfg.Peers)
	if isOwn && cfg.Fingerprints[addr] == "" && c.TrustsSeveral() {
		return nil, fmt.Errorf("client.Config has several certificates in Fingerprint or CAFile, so another peer could pose as Peers[%d] and get its "+
			"token or password: give each peer's fingerprint in Fingerprints, or only their common issuer in CAFile", i)
	}
	return apiconn.New(addr, c)
}

// Close closes the connections. End calls and streams by their contexts before.
func (c *Client) Close() { c.peers.Close() }

// Height asks a peer for the height of the chain. It is never lower than a height that a peer has reported before.
func (c *Client) Height(ctx context.Context) (uint64, error) {
	_, err := c.peers.Status(ctx)
	return c.peers.Height(), err
}

// Query is a request to read the application's state. The application defines Path and Data.
type Query struct {
	Path string
	Data []byte
	// MinHeight is a height that the state must have reached, such as that of another client's write.
	MinHeight uint64
}

// Answer is the application's answer to a query. A code other than 0 is the application's word, and no error.
type Answer struct {
	app.Result
	// Height is that of the last block that the answer reflects.
	Height uint64
}

// Query reads the application's state. At whichever peer, the answer reflects every transaction for which this client has a receipt with
// a height, and is not older than its earlier answers. For an entry of a stream, set MinHeight.
func (c *Client) Query(ctx context.Context, q Query) (Answer, error) {
	res, err := c.peers.Query(ctx, q.Path, q.Data, max(q.MinHeight, c.raiseFloor(0)))
	if err != nil {
		return Answer{}, err
	}
	c.raiseFloor(res.Height)
	return Answer{app.Result{Code: res.Code, Log: res.Log, Data: res.Data}, res.Height}, nil
}

// raiseFloor makes later queries reflect a height. It returns the height that they must reflect.
func (c *Client) raiseFloor(height uint64) uint64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.floor = max(c.floor, height)
	return c.floor
}
