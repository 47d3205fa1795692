package life

import (
	"context"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"grapevine/block"
	"grapevine/block/sig"
	"grapevine/internal/test/generators/explore"
	"grapevine/mempool"
)

var clientKey = sig.NewKey([32]byte{9})

// clients submit transactions to random peers, and submit them again elsewhere, as after a lost answer.
type clients struct {
	w      *network
	paused atomic.Bool
	nonce  atomic.Uint64
	cancel context.CancelFunc
	done   sync.WaitGroup

	mu       sync.Mutex
	receipts []receipt // guarded by mu
}

// receipt is a peer's acknowledgement of a transaction.
type receipt struct {
	tx     *block.Tx
	peer   *peer
	home   *home
	height uint64 // of the peer's chain at that time
}

func startClients(w *network) *clients {
	ctx, cancel := context.WithCancel(w.t.Context())
	c := &clients{w: w, cancel: cancel}
	c.done.Go(func() { c.run(ctx) })
	return c
}

func (c *clients) stop() {
	c.cancel()
	c.done.Wait()
}

func (c *clients) run(ctx context.Context) {
	rng := rand.New(rand.NewPCG(c.w.seed, 1))
	var sent []*block.Tx
	retries := 0
	defer func() { explore.Count("retries", retries) }()
	for {
		select {
		case <-ctx.Done():
			return
		case <-time.After(time.Duration(1+rng.IntN(2*c.w.setup.LoadMillis)) * time.Millisecond):
		}
		if c.paused.Load() {
			continue
		}
		height, limits := c.w.anchor().height(), c.w.anchor().rules().Limits
		lifetime := choose(rng, limits.MaxLifetime, limits.MaxLifetime, 1+rng.Uint64N(limits.MaxLifetime))
		size := min(rng.IntN(choose(rng, 50, 50, 600, 600, 600, 6000)), limits.MaxTxBytes-block.TxOverhead)
		key := clientKey
		if c.w.setup.Guest && c.nonce.Load()%2 == 1 {
			key = guestKey
		}
		sent = append(slices.DeleteFunc(sent, func(t *block.Tx) bool { return t.Expiry <= height }), c.sign(key, height+lifetime, size))
		c.submit(ctx, choose(rng, c.w.peers()...), sent[len(sent)-1])
		for range 2 {
			c.submit(ctx, choose(rng, c.w.peers()...), choose(rng, sent...))
			retries++
		}
	}
}

func (c *clients) sign(key sig.Key, expiry uint64, size int) *block.Tx {
	return key.SignTx(c.w.genesis.ID(), block.TxFields{Nonce: c.nonce.Add(1), Expiry: expiry, Payload: make([]byte, size)})
}

// submit submits transactions to a peer, and reports whether the peer has acknowledged any.
func (c *clients) submit(ctx context.Context, p *peer, txs ...*block.Tx) bool {
	if !p.runs() {
		return false
	}
	if r := p.rules(); !p.isConnected() && len(r.Orderers) == 1 && r.IsOrderer(p.key.Public()) {
		return false // it would make blocks that no peer with a sufficient keep gets
	}
	proc, height := p.process.Load(), p.height()
	verdicts, err := proc.node.Submit(ctx, txs)
	if err != nil {
		return false
	}

	var receipts []receipt
	for i, t := range txs {
		status := verdicts[i].Status
		if at := c.w.history.committedAt(t); status == mempool.Accepted && at != 0 && at <= height {
			c.w.fail("a committed transaction is accepted again", "%v at height %d accepts transaction %s of block %d", p, height, t.ID().Short(), at)
		}
		if status == mempool.Accepted || status == mempool.Duplicate {
			receipts = append(receipts, receipt{t, p, proc.home, height})
		}
	}

	c.mu.Lock()
	defer c.mu.Unlock()
	c.receipts = append(c.receipts, receipts...)
	return len(receipts) > 0
}

// owed returns the receipts of the transactions that the network still has to commit. It need not commit those that have expired, that
// exceed a lowered limit, whose writer was removed, or that only a removed peer or a lost journal has acknowledged.
func (c *clients) owed() []receipt {
	state := c.w.anchor().ledger().State()
	c.mu.Lock()
	receipts := slices.Clone(c.receipts)
	c.mu.Unlock()
	return slices.DeleteFunc(receipts, func(r receipt) bool {
		if c.w.history.committedAt(r.tx) != 0 || r.tx.Expiry <= state.Tip.Height || r.home.isLost.Load() || !state.Rules().Admits(r.peer.key.Public()) {
			return true
		}
		return slices.ContainsFunc(state.ChangedAt(), func(closing uint64) bool {
			rules, _ := state.RulesAt(closing + 1)
			return closing >= r.height && rules.CheckTx(r.tx, closing+1) != nil
		})
	})
}
