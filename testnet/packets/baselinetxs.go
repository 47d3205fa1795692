package packets

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"grapevine/block"
	"grapevine/dissemination/arrival"
	"grapevine/internal/client/apicall"
	"grapevine/testnet/baseline"
	"grapevine/testnet/schedule"
	"grapevine/testnet/traffic"
)

const (
	// baselineInterval is the least time between two blocks of the baseline, unless the scenario has a block_timeout.
	baselineInterval = 50 * time.Millisecond
	// baselineBlockBytes is the maximum size of its blocks, as Grapevine's by default.
	baselineBlockBytes = 1 << 20
)

// gossipTxs gives GossipSub's peers users' transactions. A peer publishes each request at once as one message, and peer 0 publishes blocks with
// the whole transactions that it has received.
type gossipTxs struct {
	w       *world
	latest  []atomic.Pointer[baseline.Peer] // by peer: the one since its last start
	arrived chan struct{}                   // has an element while the pool may have transactions

	mu      sync.Mutex
	pool    []pooledTx // guarded by mu; at peer 0, in order of arrival
	pending int        // guarded by mu; acknowledged transactions that are in no block
}

type pooledTx struct {
	id   block.ID
	size int
}

// open opens a peer.
func (g *gossipTxs) open(i int, cfg baseline.Config, chunked bool) (baselinePeer, error) {
	onBlock := cfg.OnBlock
	cfg.OnBlock = func(a arrival.Accepted) {
		onBlock(a)
		height, _ := cfg.Chain.Tip()
		g.w.txs.Durable(i, height, a.At)
	}
	if cfg.OnTxs = func([]byte) {}; i == 0 {
		cfg.OnTxs = g.addToPool
	}
	p, err := baseline.New(cfg, chunked, max(baselineBlockBytes, g.requestBytes()))
	if err != nil {
		return nil, err
	}
	if g.latest[i].Store(p); i == 0 {
		return gossipOrderer{p, g}, nil
	}
	return p, nil
}

// requestBytes returns a size that no request exceeds: that of a second's transactions.
func (g *gossipTxs) requestBytes() int {
	largest := 0
	for _, l := range g.w.plan.TxLoads() {
		largest = max(largest, int(l.TxRate+1)*int(l.TxSize))
	}
	return largest
}

func (g *gossipTxs) load(ctx context.Context) error {
	load := traffic.Load{Sender: g, Senders: 1, Expiry: func() uint64 { return lifetime }}
	return schedule.RunUsers(ctx, g.w.plan, load, &g.w.txs)
}

// Count and Deliver implement traffic.Deliverer.
func (g *gossipTxs) Count() int { return g.w.plan.Peers }

func (g *gossipTxs) Deliver(ctx context.Context, peer int, txs []*block.Tx) (traffic.Outcome, error) {
	if !g.w.up[peer].Load() {
		return traffic.Outcome{}, errDown
	}
	var batch []byte
	var ids []block.ID
	for _, t := range txs {
		batch, ids = append(batch, t.Bytes()...), append(ids, t.ID())
	}
	if err := g.latest[peer].Load().PublishTxs(ctx, batch); err != nil {
		return traffic.Outcome{}, err
	}
	g.w.txs.Acknowledged(ids)
	g.mu.Lock()
	defer g.mu.Unlock()
	g.pending += len(ids)
	return traffic.Outcome{}, nil
}

// addToPool adds a batch to the pool of peer 0.
func (g *gossipTxs) addToPool(batch []byte) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for len(batch) > 0 {
		t, rest, err := block.DecodeTxPrefix(batch)
		if err != nil {
			panic(fmt.Sprintf("packets: a batch of the baseline: %v", err)) // cannot happen: only Deliver publishes
		}
		g.pool, batch = append(g.pool, pooledTx{t.ID(), t.Size()}), rest
	}
	g.wake()
}

func (g *gossipTxs) wake() {
	select {
	case g.arrived <- struct{}{}:
	default:
	}
}

// cut takes the transactions of the next block from the pool.
func (g *gossipTxs) cut() (ids []block.ID, bytes int) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for len(g.pool) > 0 && bytes+g.pool[0].size <= baselineBlockBytes {
		ids = append(ids, g.pool[0].id)
		bytes += g.pool[0].size
		g.pool = g.pool[1:]
	}
	g.pending -= len(ids)

	if len(g.pool) > 0 {
		g.wake()
	}
	return ids, bytes
}

// uncommitted returns the number of acknowledged transactions that are in no block.
func (g *gossipTxs) uncommitted() int {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.pending
}

// gossipOrderer is the peer that makes the blocks.
type gossipOrderer struct {
	*baseline.Peer
	txs *gossipTxs
}

// Run implements runner.
func (o gossipOrderer) Run(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	ordered := make(chan error, 1)
	go func() {
		defer cancel()
		ordered <- o.order(ctx)
	}()
	err := o.Peer.Run(ctx)
	cancel()
	return errors.Join(err, <-ordered)
}

// order publishes a block as soon as the pool has a transaction and the least interval has passed, until ctx ends.
func (o gossipOrderer) order(ctx context.Context) error {
	w := o.txs.w
	for height := uint64(1); ; {
		select {
		case <-ctx.Done():
			return nil
		case <-o.txs.arrived:
		}
		ids, bytes := o.txs.cut()
		if len(ids) == 0 {
			continue
		}
		w.txs.Committed(height, func() []block.ID { return ids })
		if err := o.Publish(ctx, baseline.NewBlock(height, bytes)); err != nil && ctx.Err() == nil {
			return fmt.Errorf("publishing the block at height %d: %w", height, err)
		}
		height++
		_ = apicall.Sleep(ctx, cmp.Or(w.plan.Settings.BlockTimeout.D(), baselineInterval))
	}
}
