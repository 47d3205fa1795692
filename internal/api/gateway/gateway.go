// Package gateway serves the part of CometBFT's RPC that wallets and command lines use. docs/gateway.md is the manual.
//
// This package is for contributors.
//
// The gateway is a handler of the API's server, which has checked the client and read the body before. It wraps a client's bytes in a
// transaction that it signs with its own key, and submits that as any client does. CometBFT's clients know a transaction by the SHA-256
// of those bytes, so an index maps the hashes of all executed payloads to their places.
//
// The latest height is that of the application's last commit. So a client that has seen a height can read its results and its state.
// The exception is a block at which the application has halted: as with CometBFT, that is the latest, and Cosmovisor waits for it.
package gateway

import (
	"context"
	"crypto/sha256"
	"log/slog"
	"time"

	"grapevine/block"
	"grapevine/block/sig"
	"grapevine/internal/app/execution"
	"grapevine/ledger"
	"grapevine/mempool"
)

// Config configures a gateway. All fields but Dir are required.
type Config struct {
	// CheckRoom returns an error if the disk has no room for so many bytes of the index. Optional.
	CheckRoom func(bytes int64) error

	// Key signs the transactions.
	Key sig.Key
	// Dir is the directory of the index. If it is empty, the index is in memory.
	Dir string
	// ChainID is the application's name for the chain.
	ChainID string
	Ledger  *ledger.Ledger
	Pool    *mempool.Pool
	App     *execution.Runner
	// Submit is api.Config.Submit. It passes the results of the application's check to Checked.
	Submit func(context.Context, []*block.Tx) ([]mempool.Verdict, error)
	Peer   func() Peer
	Logger *slog.Logger
}

// Peer describes the gateway's node.
type Peer struct {
	Key     block.PublicKey
	Name    string
	API     string // host:port
	Orderer bool
	Problem error // why it is not ready, or nil
}

// Client applies the API's scopes and limits to one HTTP request.
type Client interface {
	// MaySubmit returns an error if the client lacks the scope for transactions.
	MaySubmit() error
	// AwaitTurn waits until the node has processor time for a submission. The caller must call done after the submission.
	AwaitTurn(bytes int) (done func(), err error)
	// Yield lets waiting submissions go before a read that needs so much memory.
	Yield(ctx context.Context, bytes int)
	// Hold takes memory until the request ends, or fails at once.
	Hold(bytes int) error
	// Reserve releases the memory of the last answer, and waits for that of the next one. Grow adds to it, or fails at once.
	Reserve(ctx context.Context, bytes int) error
	Grow(bytes int) error
	// Wait counts the request as waiting until done is called. Its context ends after the duration, and when the node stops.
	Wait(ctx context.Context, d time.Duration) (_ context.Context, done func(), err error)
	// Place waits until a transaction is in a block. The height is 0 if the pool has dropped it, or if ctx is done.
	Place(ctx context.Context, t *block.Tx) (ledger.Place, error)
}

// Gateway is the gateway of a node. It is safe for concurrent use.
type Gateway struct {
	cfg      Config
	index    *index
	wrappers *wrappers
	batcher  batcher
	replaced uint64 // App.Replaced at the last reset of the index; only Run uses it
}

// Open opens the index. Transactions are found only while Run runs.
func Open(cfg Config) *Gateway {
	g := &Gateway{cfg: cfg, index: openIndex(cfg.Dir, cfg.Ledger.Base()), wrappers: newWrappers()}
	g.index.checkRoom = cfg.CheckRoom
	g.batcher = batcher{submit: g.submitToNode, latest: map[string]*batch{}}
	return g
}

// hash is the SHA-256 of a payload.
type hash = [sha256.Size]byte

// request is an HTTP request in progress.
type request struct {
	*Gateway
	ctx    context.Context
	client Client
}

// immediately is a context for a call that must not wait.
var immediately = func() context.Context {
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	return ctx
}()
