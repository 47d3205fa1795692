package leaderfaults

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"grapevine/api"
	"grapevine/api/apipb"
	"grapevine/block"
	"grapevine/block/sig"
	"grapevine/genesis"
	"grapevine/internal/client/apicall"
	"grapevine/internal/lab/history"
	"grapevine/testnet/local"
	"grapevine/testnet/traffic"
)

const (
	nobody      = -1
	senders     = 4
	payloadSize = 250
	// callTimeout is how long a client waits for a peer's answer before it tries another peer.
	callTimeout = time.Second
)

// clients submits transactions to random peers at a constant rate, and reads the stream of blocks at every peer. All times count from
// its start. A block counts as committed when the peers that are no orderers have all streamed it.
type clients struct {
	start    time.Time
	apis     []traffic.Peer
	ids      []string // of the peers
	network  block.ID
	lifetime uint64
	senders  [senders]sig.Key
	history  history.History
	cancel   context.CancelFunc
	tasks    sync.WaitGroup

	mu      sync.Mutex
	held    bool // no new transactions are submitted
	avoided int  // this peer gets no submissions
	heights [peers]uint64
	blocks  []committedBlock
	pending map[block.ID]time.Duration // the first submission of each transaction that is not committed
	done    []wait
}

type committedBlock struct {
	producer        int
	made, committed time.Duration
	hasVictim       bool // it has a transaction of the sender that censors leave out
}

// wait is the time from a transaction's first submission until it is committed.
type wait struct{ from, to time.Duration }

func startClients(ctx context.Context, n *local.Network, apis []traffic.Peer, rate int) (*clients, error) {
	status, err := apis[0].Client.Status(ctx)
	if err != nil {
		return nil, err
	}
	c := &clients{
		start: time.Now(), apis: apis, network: n.GenesisID, lifetime: status.Limits.GetMaxLifetime(),
		avoided: nobody, pending: map[block.ID]time.Duration{},
	}
	for i := range c.senders {
		c.senders[i] = sig.Generate()
	}
	for _, p := range n.Peers {
		c.ids = append(c.ids, p.ID)
	}
	ctx, c.cancel = context.WithCancel(ctx)
	for i := range apis {
		c.tasks.Go(func() { c.follow(ctx, i) })
	}
	c.tasks.Go(func() { c.load(ctx, rate) })
	return c, nil
}

func (c *clients) close() {
	c.cancel()
	c.tasks.Wait()
}

func (c *clients) now() time.Duration { return time.Since(c.start) }

// locked returns the result of a function that uses the guarded fields.
func locked[T any](c *clients, f func() T) T {
	c.mu.Lock()
	defer c.mu.Unlock()
	return f()
}

func (c *clients) setHeld(held bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.held = held
}

func (c *clients) avoid(peer int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.avoided = peer
}

func (c *clients) height() uint64 { return locked(c, func() uint64 { return uint64(len(c.blocks)) }) }
func (c *clients) expiry() uint64 { return traffic.Expiry(c.height(), c.lifetime) }

func (c *clients) heightAt(peer int) uint64 {
	return locked(c, func() uint64 { return c.heights[peer] })
}

// producer returns the orderer that has made the last block. There must be one.
func (c *clients) producer() int {
	return locked(c, func() int { return c.blocks[len(c.blocks)-1].producer })
}

// waits returns the waits of all transactions. Those that are not committed wait until now.
func (c *clients) waits() []wait {
	c.mu.Lock()
	defer c.mu.Unlock()
	all := slices.Clone(c.done)
	for _, since := range c.pending {
		all = append(all, wait{since, c.now()})
	}
	return all
}

// load submits new transactions until ctx is done. It does not wait for the answers.
func (c *clients) load(ctx context.Context, rate int) {
	interval := time.Second / time.Duration(rate)
	for i := 0; apicall.Sleep(ctx, time.Duration(i)*interval-c.now()) == nil && ctx.Err() == nil; i++ {
		tx := traffic.Signer{Key: c.senders[i%senders], Genesis: c.network, Expiry: c.expiry()}.Sign(make([]byte, payloadSize))
		c.mu.Lock()
		if !c.held {
			c.pending[tx.ID()] = c.now()
			c.history.Submitted(c.now(), tx.ID())
			c.tasks.Go(func() { c.submit(ctx, tx) })
		}
		c.mu.Unlock()
	}
}

// submit submits a transaction to one peer after another, until one acknowledges it. It never submits it again after that.
func (c *clients) submit(ctx context.Context, tx *block.Tx) {
	for peer := rand.IntN(peers); ctx.Err() == nil; peer = (peer + 1) % peers {
		if locked(c, func() bool { return c.avoided == peer }) {
			continue
		}
		call, cancel := context.WithTimeout(ctx, callTimeout)
		verdicts, err := c.apis[peer].Client.Submit(call, tx)
		cancel()
		if err == nil && verdicts[0].Status != api.StatusRefused {
			c.history.Acknowledged(c.now(), tx.ID(), verdicts[0].Status == api.StatusCommitted)
			return
		}
		_ = apicall.Sleep(ctx, poll) // the loop checks ctx
	}
}

// follow reads a peer's stream until ctx is done. After an error it continues with the next block.
func (c *clients) follow(ctx context.Context, peer int) {
	for position := 0; apicall.Sleep(ctx, 5*poll) == nil; {
		call := c.now()
		for b, err := range c.apis[peer].Client.Watch(ctx, &apipb.WatchBlocksRequest{From: c.heightAt(peer) + 1, Txs: api.TxsFull}) {
			if err != nil {
				break
			}
			ret, txs := c.now(), c.ownTxs(b)
			c.history.Read(call, ret, position, txs)
			call, position = ret, position+len(txs)
			c.noteBlock(peer, b, txs)
		}
	}
}

// readAll reads a peer's stream again from the first block, after the network has settled at a height.
func (c *clients) readAll(ctx context.Context, peer int, height uint64) error {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	call := c.now()
	var txs []block.ID
	for b, err := range c.apis[peer].Client.Watch(ctx, &apipb.WatchBlocksRequest{From: 1, Txs: api.TxsFull}) {
		if err != nil {
			return fmt.Errorf("reading the chain of peer %d: %w", peer, err)
		}
		if txs = append(txs, c.ownTxs(b)...); b.Header.Height == height {
			break
		}
	}
	c.history.Read(call, c.now(), 0, txs)
	c.history.Length(call, c.now(), len(txs))
	return nil
}

// ownTxs returns the transactions of these clients in a block. Markers and a censor's transactions are no part of the history.
func (c *clients) ownTxs(b *apipb.Block) (ids []block.ID) {
	for _, tx := range b.Body.GetTransactions() {
		if slices.ContainsFunc(c.senders[:], func(k sig.Key) bool { return block.PublicKey(parseID(tx.Sender)) == k.Public() }) {
			ids = append(ids, parseID(tx.Id))
		}
	}
	return ids
}

// parseID returns zero for a malformed ID, at which the check of the history fails.
func parseID(text string) block.ID {
	id, _ := block.ParseID(text)
	return id
}

func (c *clients) noteBlock(peer int, b *apipb.Block, txs []block.ID) {
	h := b.Header
	c.mu.Lock()
	defer c.mu.Unlock()
	c.heights[peer] = h.Height
	if slices.Min(c.heights[orderers:]) <= uint64(len(c.blocks)) {
		return
	}
	made, _ := time.Parse(time.RFC3339Nano, h.Time) // always valid
	producer := slices.Index(c.ids, genesis.PeerID(block.PublicKey(parseID(h.Producer))))
	hasVictim := slices.ContainsFunc(b.Body.GetTransactions(), func(tx *apipb.Tx) bool { return block.PublicKey(parseID(tx.Sender)) == c.censored() })
	c.blocks = append(c.blocks, committedBlock{producer, made.Sub(c.start), c.now(), hasVictim})
	for _, id := range txs {
		if since, ok := c.pending[id]; ok {
			c.done = append(c.done, wait{since, c.now()})
			delete(c.pending, id)
		}
	}
}

// firstBlock returns the first block that was made after a time and is wanted, or nil.
func (c *clients) firstBlock(after time.Duration, isWanted func(committedBlock) bool) *committedBlock {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, b := range c.blocks {
		if b.made > after && isWanted(b) {
			return &b
		}
	}
	return nil
}

// censored returns the sender that censors leave out.
func (c *clients) censored() block.PublicKey { return c.senders[0].Public() }

// hasCensored reports whether an orderer has made blocks since a time, all without the censored sender.
func (c *clients) hasCensored(orderer int, after time.Duration) bool {
	return c.firstBlock(after, func(b committedBlock) bool { return b.producer == orderer }) != nil &&
		c.firstBlock(after, func(b committedBlock) bool { return b.producer == orderer && b.hasVictim }) == nil
}

// awaitBlock returns how long after a time a new block is committed. Blocks of one orderer may be excluded.
func (c *clients) awaitBlock(ctx context.Context, after time.Duration, notBy int) (took time.Duration, err error) {
	err = await(ctx, func() error {
		b := c.firstBlock(after, func(b committedBlock) bool { return b.producer != notBy })
		if b == nil {
			return errors.New("no other orderer has continued the chain")
		}
		took = b.committed - after
		return nil
	})
	return took, err
}

// awaitCommitted waits until the transactions that have been submitted so far are committed.
func (c *clients) awaitCommitted(ctx context.Context) error {
	until := c.now()
	return await(ctx, func() error {
		c.mu.Lock()
		defer c.mu.Unlock()
		for id, since := range c.pending {
			if since <= until {
				return fmt.Errorf("transaction %s is not committed, and %d wait", id, len(c.pending))
			}
		}
		return nil
	})
}
