package node

import (
	"cmp"
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"

	"grapevine/block"
	"grapevine/block/sig"
	"grapevine/genesis"
	"grapevine/internal/test/testkit"
	"grapevine/ledger"
	"grapevine/mempool"
)

// soloConfig returns the configuration of an orderer without other peers.
func soloConfig(t *testing.T) Config {
	t.Helper()
	key := sig.NewKey([32]byte{1})
	g, err := genesis.New(genesis.Genesis{
		ChainID: "test", Admission: genesis.Admission{Type: "open"},
		Ordering: genesis.Ordering{Type: "solo", Orderer: genesis.PeerID(key.Public())},
	})
	if err != nil {
		t.Fatal(err)
	}
	return Config{Genesis: g, Key: key, Listen: []string{"/ip4/127.0.0.1/udp/0/quic-v1"}}
}

// startNode runs a node until the test ends or closes it.
func startNode(t *testing.T, cfg Config) (n *Node, ended <-chan error) {
	t.Helper()
	cfg.Logger = cmp.Or(cfg.Logger, testkit.Logger(t, "the node"))
	n, err := New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	end := make(chan error, 1)
	go func() { end <- n.Run(context.Background()) }()
	t.Cleanup(func() { n.Close() })
	return n, end
}

// A program can pass a registry that already has other metrics. It can reuse the registry after the node has ended,
// but not for two nodes at the same time.
func TestCallersRegistry(t *testing.T) {
	cfg := soloConfig(t)
	cfg.Registry = prometheus.NewRegistry()
	cfg.Registry.MustRegister(collectors.NewGoCollector())
	for range 2 {
		n, err := New(cfg)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := New(cfg); err == nil || !strings.Contains(err.Error(), "Config.Registry") {
			t.Errorf("a second node with the same registry: %v", err)
		}
		all, err := cfg.Registry.Gather()
		names := map[string]bool{}
		for _, f := range all {
			names[f.GetName()] = true
		}
		if err != nil || !names["grapevine_pool_txs"] || !names["grapevine_p2p_neighbours"] || !names["go_goroutines"] {
			t.Errorf("gathering: %v, metrics %v", err, names)
		}
		if err := n.Close(); err != nil {
			t.Fatal(err)
		}
	}
	if all, err := cfg.Registry.Gather(); err != nil || len(all) == 0 || strings.HasPrefix(all[len(all)-1].GetName(), "grapevine") {
		t.Errorf("after the node's end the registry has %d metrics, %v", len(all), err)
	}
}

// A node runs only once, and Close ends Run.
func TestNodeRunsOnce(t *testing.T) {
	n, ended := startNode(t, soloConfig(t))
	testkit.WaitNoError(t, "the node is ready", func() error {
		if len(ended) > 0 {
			t.Fatal(<-ended)
		}
		return n.Ready()
	})
	if err := n.Run(t.Context()); !errors.Is(err, ErrAlreadyRun) {
		t.Errorf("a second Run: %v", err)
	}
	for range 2 {
		if err := n.Close(); err != nil {
			t.Errorf("Close: %v", err)
		}
	}
	if err := <-ended; err != nil {
		t.Errorf("Run: %v", err)
	}
	if err := n.Run(t.Context()); !errors.Is(err, ErrAlreadyRun) {
		t.Errorf("Run after the end: %v", err)
	}
	tx := sig.NewKey([32]byte{2}).SignTx(n.cfg.Genesis.ID(), block.TxFields{Expiry: 100})
	if v, err := n.Submit(t.Context(), []*block.Tx{tx}); err == nil {
		t.Errorf("the verdict after the node's end is %v, want an error", v)
	}
}

// With NewChain a new orderer with a data directory needs no existing lock.
func TestNewChain(t *testing.T) {
	cfg := soloConfig(t)
	cfg.Dir, cfg.Alone, cfg.NewChain = t.TempDir(), true, true
	committed := make(chan *block.Block, 1)
	cfg.OnBlock = func(_ context.Context, b *block.Block) error { committed <- b; return nil }
	for height := range uint64(2) { // NewChain may stay set
		n, _ := startNode(t, cfg)
		tx := sig.NewKey([32]byte{2}).SignTx(cfg.Genesis.ID(), block.TxFields{Nonce: height, Expiry: 100})
		if v, err := n.Submit(t.Context(), []*block.Tx{tx}); err != nil || v[0].Status != mempool.Accepted {
			t.Fatal(v, err)
		}
		for b := <-committed; b.Height <= height; b = <-committed {
		}
		if err := n.Close(); err != nil {
			t.Fatal(err)
		}
	}
}

func TestRequiredConfig(t *testing.T) {
	for want, change := range map[string]func(*Config){
		"Config.Key":            func(c *Config) { c.Key = sig.Key{} },
		"Config.Genesis is nil": func(c *Config) { c.Genesis = nil },
		"Config.Genesis is not complete": func(c *Config) {
			c.Genesis = &genesis.Genesis{ChainID: "test", Admission: genesis.Admission{Type: "open"}}
		},
	} {
		cfg := soloConfig(t)
		change(&cfg)
		if _, err := New(cfg); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("error is %v, want %q", err, want)
		}
	}
	cfg := soloConfig(t)
	cfg.Memory = new(ledger.Memory)
	n, err := New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	n.Close()
}

// singleTxOrderer is an orderer that an application provides. It produces a block for each transaction.
type singleTxOrderer struct {
	node *Node
	key  sig.Key
}

func (c *singleTxOrderer) Run(ctx context.Context, propose func(context.Context, *block.Block) error) error {
	for {
		changed, tip := c.node.PoolChanged(), c.node.Tip()
		if txs := c.node.Select(time.Time{}, tip.Height+1, 1, 1<<20, 1<<20); len(txs) > 0 {
			g := c.node.cfg.Genesis
			head := block.Draft(g.ID(), g.BlockLimits(), tip, time.Now().UnixNano(), c.key.Public(), txs)
			if err := propose(ctx, block.New(c.key.SignHeader(head), txs)); err != nil {
				return err
			}
			continue
		}
		select {
		case <-ctx.Done():
			return nil
		case <-changed:
		}
	}
}

func TestCustomOrderer(t *testing.T) {
	cfg := soloConfig(t)
	own := &singleTxOrderer{key: cfg.Key}
	blocks := make(chan *block.Block, 3)
	cfg.Orderer, cfg.OnBlock = own, func(_ context.Context, b *block.Block) error { blocks <- b; return nil }
	n, err := New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	own.node = n
	t.Cleanup(func() { n.Close() })
	var txs []*block.Tx
	for nonce := range uint64(3) {
		txs = append(txs, sig.NewKey([32]byte{2}).SignTx(cfg.Genesis.ID(), block.TxFields{Nonce: nonce, Expiry: 100}))
	}
	if _, err := n.Submit(t.Context(), txs); err != nil {
		t.Fatal(err)
	}
	go n.Run(context.Background())
	for height := range uint64(3) {
		if b := <-blocks; b.Height != height+1 || len(b.Txs) != 1 {
			t.Errorf("block %d has %d transactions", b.Height, len(b.Txs))
		}
	}
}

// If the ledger begins above height 1, OnBlock gets the blocks from the ledger's first one on. A lower OnBlockFrom is
// an error.
func TestOnBlockFromHigherBase(t *testing.T) {
	cfg := soloConfig(t)
	cfg.Memory, cfg.base = ledger.NewMemory(), &block.Tip{Height: 1000, ID: block.ID{7}, TimeNano: 1}
	l, err := ledger.Open(ledger.Config{Memory: cfg.Memory, Genesis: cfg.Genesis, Start: cfg.initialState()})
	if err != nil {
		t.Fatal(err)
	}
	for range 3 {
		txs := []*block.Tx{cfg.Key.SignTx(cfg.Genesis.ID(), block.TxFields{Expiry: l.Tip().Height + 5})}
		h := block.Draft(cfg.Genesis.ID(), cfg.Genesis.BlockLimits(), l.Tip(), 1, cfg.Key.Public(), txs)
		if err := l.Append(block.New(cfg.Key.SignHeader(h), txs)); err != nil {
			t.Fatal(err)
		}
	}
	if err := l.Close(); err != nil {
		t.Fatal(err)
	}
	heights := make(chan uint64)
	cfg.OnBlock = func(ctx context.Context, b *block.Block) error {
		select {
		case heights <- b.Height:
		case <-ctx.Done():
		}
		return nil
	}
	n, ended := startNode(t, cfg)
	for want := uint64(1001); want <= 1003; want++ {
		select {
		case got := <-heights:
			if got != want {
				t.Errorf("got the block at height %d, want %d", got, want)
			}
		case err := <-ended:
			t.Fatalf("the node ended: %v", err)
		}
	}
	if err := n.Close(); err != nil {
		t.Fatal(err)
	}
	cfg.OnBlockFrom = 1
	if _, err := New(cfg); err == nil || !strings.Contains(err.Error(), "begins at height 1001") {
		t.Errorf("OnBlockFrom below the ledger's first block: %v", err)
	}
}

// A program may submit any number of transactions before it runs the node.
func TestSubmitBeforeRun(t *testing.T) {
	cfg := soloConfig(t)
	n, err := New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	defer n.Close()
	for i := range uint64(600) {
		tx := cfg.Key.SignTx(cfg.Genesis.ID(), block.TxFields{Nonce: i, Expiry: 100})
		if verdicts, err := n.Submit(t.Context(), []*block.Tx{tx}); err != nil || verdicts[0].Status != mempool.Accepted {
			t.Fatalf("transaction %d: %v, %v", i, verdicts, err)
		}
	}
	if count, _ := n.Pending(); count != 600 {
		t.Errorf("%d transactions wait, want 600", count)
	}
}
