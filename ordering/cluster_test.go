package ordering

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/bits"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"grapevine/block"
	"grapevine/block/sig"
	"grapevine/chain"
	"grapevine/genesis"
	"grapevine/internal/ordering/bft"
	"grapevine/mempool"
)

var administrator = sig.NewKey([32]byte{50})

// cluster is a network of peers with simulated links and ledgers, and real orderers. It runs in a synctest bubble.
type cluster struct {
	t     *testing.T
	rules *chain.Rules
	peers []*clusterPeer
	nonce uint64
	txs   []*block.Tx // all transactions that were offered

	mu      sync.Mutex // guards what follows, and all fields of the peers that are not constant
	loss    func(from, to *clusterPeer) bool
	dropped atomic.Pointer[func(*bft.Message) bool] // see drop; not guarded
	seals   map[block.ID]*block.Seal
	charges []charge
}

// charge is a call of ReplicaConfig.Charge.
type charge struct {
	peer *clusterPeer
	why  string
}

// clusterPeer is a peer with its ledger, which survives restarts.
type clusterPeer struct {
	c      *cluster
	index  int
	key    sig.Key
	log    string
	pool   *mempool.Pool
	cutter CutterConfig
	reset  bool
	waits  bool   // the peer has not caught up with the others after its start
	lies   bool   // the peer proposes committed transactions again, and checks nothing
	seed   uint64 // added to the seed of the next start
	// hasWitness means that its key is new: see ReplicaConfig.DropWitness. It is not guarded.
	hasWitness atomic.Bool
	// submitTime is how long the submission of its own transactions takes.
	submitTime time.Duration
	// checkTime is how long the peer checks a draft of its own, in nanoseconds. It is not guarded.
	checkTime atomic.Int64
	// dawdles is how long the peer ignores a hand-over, in nanoseconds. It then ignores comparisons of pools too. It is not guarded.
	dawdles  atomic.Int64
	lacksIDs atomic.Bool // see ReplicaConfig.CanCheck; not guarded
	damaged  atomic.Bool // the next check fails, and sets lacksIDs; not guarded
	replica  *Replica
	cancel   context.CancelFunc // nil: the peer is down
	ended    chan error

	states   []*chain.State              // by height
	latest   atomic.Pointer[chain.State] // the last of states; not guarded, since the pool reads it while append holds the lock
	blocks   []*block.Block              // by height - 1
	heights  map[block.ID]uint64         // of the transactions in blocks
	advanced chan struct{}
	bodies   map[block.ID]*block.Block
	arrived  chan struct{} // closed and replaced when bodies gets a block
	sealed   map[block.ID]*block.Seal
}

// newCluster returns a network whose first orderers peers are its orderers. Steps change its first rules further.
func newCluster(t *testing.T, peers, orderers int, steps ...chain.Step) *cluster {
	t.Helper()
	first := sig.NewKey([32]byte{1})
	g, err := genesis.New(genesis.Genesis{
		ChainID: "test", Admission: genesis.Admission{Type: "open"},
		Ordering:       genesis.Ordering{Type: "solo", Orderer: genesis.PeerID(first.Public())},
		Administrators: genesis.Administrators{Keys: []string{genesis.PeerID(administrator.Public())}, Threshold: 1},
	})
	if err != nil {
		t.Fatal(err)
	}
	c := &cluster{t: t, rules: chain.FromGenesis(g), loss: func(_, _ *clusterPeer) bool { return false }, seals: map[block.ID]*block.Seal{}}
	change := chain.Change{Steps: steps}
	for i := range peers {
		key := sig.NewKey([32]byte{byte(i + 1)})
		c.peers = append(c.peers, &clusterPeer{c: c, index: i, key: key, log: filepath.Join(t.TempDir(), fmt.Sprint(i))})
		if i > 0 && i < orderers {
			change.Steps = append(change.Steps, chain.Step{Action: chain.AddOrderer, Key: key.Public()})
		}
	}
	if orderers > 1 {
		change.Steps = append(change.Steps, chain.Step{Action: chain.SetOrdererThreshold, Value: uint64(block.DefaultThreshold(orderers))})
		if c.rules, err = c.rules.Preview(&change); err != nil {
			t.Fatal(err)
		}
	}
	for _, p := range c.peers {
		p.states, p.heights, p.advanced = []*chain.State{chain.New(c.rules)}, map[block.ID]uint64{}, make(chan struct{})
		p.arrived = make(chan struct{})
		p.latest.Store(p.states[0])
		if p.pool, err = mempool.Open(mempool.Config{
			Genesis: g.ID(), Limits: g.BlockLimits(), Committed: p.committed,
			CheckConfig: func(t *block.Tx) error { return p.latest.Load().CheckConfig(t, time.Now()) },
		}); err != nil {
			t.Fatal(err)
		}
		p.start()
	}
	return c
}

func (c *cluster) stop() {
	for _, p := range c.peers {
		p.stop()
	}
	for _, charge := range c.charges {
		if !charge.peer.lies {
			c.t.Errorf("peer %d, which is honest, was charged: %s", charge.peer.index, charge.why)
		}
	}
}

// start runs the peer's orderer.
func (p *clusterPeer) start() {
	c := p.c
	p.bodies, p.sealed, p.ended = map[block.ID]*block.Block{}, map[block.ID]*block.Seal{}, make(chan error, 1)
	var logger *slog.Logger
	if os.Getenv("GRAPEVINE_TEST_LOG") != "" {
		logger = slog.New(slog.NewTextHandler(os.Stderr, nil)).With("peer", p.index)
	}
	var dropWitness func() error
	if p.hasWitness.Load() {
		dropWitness = func() error { p.hasWitness.Store(false); return nil }
	}
	r, err := NewReplica(ReplicaConfig{
		DropWitness: dropWitness,
		Key:         p.key, Pool: p.pool, Cutter: p.cutter, Log: p.log, New: true, Reset: p.reset, Seed: uint64(p.index+1) + p.seed, Logger: logger,
		State: p.state, Header: p.header, Seal: p.seal, Check: p.check, Fetch: p.fetch, ShareTxs: p.shareTxs, HandOverTxs: p.handOverTxs,
		CommittedAt: func(id block.ID) (uint64, error) { c.mu.Lock(); defer c.mu.Unlock(); return p.heightOf(id), nil },
		Advanced:    func() <-chan struct{} { c.mu.Lock(); defer c.mu.Unlock(); return p.advanced },
		CanCheck: func() error {
			if p.lacksIDs.Load() {
				return errors.New("it lacks transaction IDs")
			}
			return nil
		},
		Wait: func(time.Time, uint64) error {
			if p.waits {
				return errors.New("no other peer has answered")
			}
			return nil
		},
		Send: func(to block.PublicKey, msg []byte) bool {
			if m, err := bft.Decode(msg); err == nil && c.isDropped(m) {
				return true
			}
			c.send(p, c.peerOf(to), func(q *clusterPeer) {
				if err := q.replica.Receive(p.key.Public(), msg); err != nil {
					c.t.Errorf("peer %d refuses a message of peer %d: %v", q.index, p.index, err)
				}
			})
			return true
		},
		Submit: func(t *block.Tx) {
			offer := func() {
				for _, q := range c.peers {
					q.pool.Offer(time.Now(), []*block.Tx{t})
				}
			}
			if p.submitTime == 0 {
				offer()
			} else {
				time.AfterFunc(p.submitTime, offer)
			}
		},
		Charge: func(peer block.PublicKey, why string) {
			c.mu.Lock()
			defer c.mu.Unlock()
			c.charges = append(c.charges, charge{c.peerOf(peer), why})
		},
	})
	if err != nil {
		c.t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(c.t.Context())
	c.mu.Lock()
	p.replica, p.cancel = r, cancel
	c.mu.Unlock()
	go func() { p.ended <- errors.Join(r.Run(ctx, p), r.Close()) }()
	go p.catchUp(ctx)
}

// stop ends the orderer without a hand-over, as a crash does.
func (p *clusterPeer) stop() {
	c := p.c
	c.mu.Lock()
	cancel := p.cancel
	p.cancel = nil
	c.mu.Unlock()
	if cancel == nil {
		return
	}
	cancel()
	if err := <-p.ended; !errors.Is(err, context.Canceled) {
		c.t.Errorf("peer %d ended with %v", p.index, err)
	}
}

// send calls do for another peer after the latency of the link, unless that peer is down or the message is lost.
func (c *cluster) send(from, to *clusterPeer, do func(*clusterPeer)) {
	time.AfterFunc(5*time.Millisecond, func() {
		c.mu.Lock()
		lost := to.cancel == nil || from.cancel == nil || c.loss(from, to)
		c.mu.Unlock()
		if !lost {
			do(to)
		}
	})
}

// drop loses the messages of BFT that match. Nil means none.
func (c *cluster) drop(matches func(*bft.Message) bool) { c.dropped.Store(&matches) }

func (c *cluster) isDropped(m *bft.Message) bool {
	matches := c.dropped.Load()
	return matches != nil && *matches != nil && (*matches)(m)
}

func (c *cluster) peerOf(key block.PublicKey) *clusterPeer {
	return c.peers[slices.IndexFunc(c.peers, func(p *clusterPeer) bool { return p.key.Public() == key })]
}

func (c *cluster) toOthers(from *clusterPeer, do func(*clusterPeer)) {
	for _, q := range c.peers {
		if q != from {
			c.send(from, q, do)
		}
	}
}

// Spread implements Blocks.
func (p *clusterPeer) Spread(_ context.Context, b *block.Block) error {
	p.take(b)
	p.c.toOthers(p, func(q *clusterPeer) { q.take(b) })
	return nil
}

func (p *clusterPeer) take(b *block.Block) {
	p.c.mu.Lock()
	if p.bodies[b.ID()] == nil {
		close(p.arrived)
		p.arrived = make(chan struct{})
	}
	p.bodies[b.ID()] = b
	p.c.mu.Unlock()
	p.appendSealed()
}

// Proposed implements Blocks.
func (p *clusterPeer) Proposed(ctx context.Context, h *block.SignedHeader) (*block.Block, error) {
	return p.fetch(ctx, h.Height, h.ID())
}

func (p *clusterPeer) handOverTxs(to block.PublicKey, txs []*block.Tx) {
	p.c.send(p, p.c.peerOf(to), func(q *clusterPeer) {
		time.Sleep(time.Duration(q.dawdles.Load()))
		var owed []*block.Tx
		for i, v := range q.pool.Offer(time.Now(), txs) {
			if v.Status != mempool.Committed {
				owed = append(owed, txs[i])
			}
		}
		q.pool.Owe(time.Now(), p.key.Public().String(), owed...)
	})
}

// shareTxs gives the other peers the transactions that a comparison of pools would find.
func (p *clusterPeer) shareTxs() {
	const settleAge = 1500 * time.Millisecond // as in package dissemination
	txs := p.pool.Select(time.Now().Add(-settleAge), p.state().Tip.Height+1, 100, 1<<20, 1<<20)
	p.c.toOthers(p, func(q *clusterPeer) {
		if q.dawdles.Load() == 0 {
			q.pool.Offer(time.Now(), txs)
		}
	})
}

// fetch waits for the body of a proposed block, which may arrive after the proposal. Like a node, it returns as soon as the body
// arrives, and requests the body from the other peers after each time-out.
func (p *clusterPeer) fetch(ctx context.Context, _ uint64, id block.ID) (*block.Block, error) {
	const proposalTimeout = 300 * time.Millisecond // as in package finality
	overdue := time.Tick(proposalTimeout)
	for {
		p.c.mu.Lock()
		b, arrived := p.bodies[id], p.arrived
		p.c.mu.Unlock()
		if b != nil {
			return b, nil // a node has checked it on arrival, perhaps by other rules than those of its height
		}

		select {
		case <-arrived:
		case <-overdue:
			p.askFor(id)
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}

// askFor asks all other peers for a block.
func (p *clusterPeer) askFor(id block.ID) {
	c := p.c
	c.toOthers(p, func(q *clusterPeer) {
		c.mu.Lock()
		b := q.bodies[id]
		c.mu.Unlock()
		if b != nil {
			c.send(q, p, func(p *clusterPeer) { p.take(b) })
		}
	})
}

// Seal implements Blocks.
func (p *clusterPeer) Seal(h uint64, id block.ID, s *block.Seal) {
	rules, _ := p.state().RulesAt(h)
	valid := 0
	for i, key := range rules.Orderers {
		if s.Signers>>i&1 == 1 && sig.Verify(key, block.DomainSeal, rules.Network, id[:], s.Signatures[valid]) {
			valid++
		}
	}
	if valid < rules.Threshold || valid != bits.OnesCount64(s.Signers) {
		p.c.t.Errorf("the seal at height %d has %d valid signatures of %d", h, valid, rules.Threshold)
	}
	take := func(q *clusterPeer) {
		p.c.mu.Lock()
		p.c.seals[id], q.sealed[id] = s, s
		p.c.mu.Unlock()
		q.appendSealed()
	}
	take(p)
	p.c.toOthers(p, take)
}

// appendSealed appends the next block if it is there and sealed.
func (p *clusterPeer) appendSealed() {
	p.c.mu.Lock()
	defer p.c.mu.Unlock()
	for id := range p.sealed {
		if b := p.bodies[id]; b != nil && b.Parent == p.states[len(p.states)-1].Tip.ID {
			p.append(b)
			return
		}
	}
}

// append appends a sealed block. The caller must hold the lock.
func (p *clusterPeer) append(b *block.Block) {
	s := p.states[len(p.states)-1]
	checked, err := s.Rules().Check(b, chain.Verified{})
	if err == nil {
		s, err = s.Apply(checked, func(id block.ID) (uint64, error) { return p.heightOf(id), nil })
	}
	if err != nil {
		p.c.t.Errorf("peer %d: block %d is sealed, and invalid: %v", p.index, b.Height, err)
		return
	}
	p.states, p.blocks = append(p.states, s), append(p.blocks, b)
	for _, t := range b.Txs {
		p.heights[t.ID()] = b.Height
	}
	p.latest.Store(s)
	txs := b.Txs
	if p.lies {
		txs = nil // they stay in the pool
	}
	p.pool.Committed(time.Now(), b.Height, txs)
	close(p.advanced)
	p.advanced = make(chan struct{})
}

// catchUp fetches sealed blocks from other peers.
func (p *clusterPeer) catchUp(ctx context.Context) {
	for i := 0; ; i++ {
		select {
		case <-time.After(200 * time.Millisecond):
		case <-ctx.Done():
			return
		}
		c := p.c
		c.send(p, c.peers[i%len(c.peers)], func(q *clusterPeer) {
			c.mu.Lock()
			blocks := q.blocks
			c.mu.Unlock()
			c.send(q, p, func(p *clusterPeer) {
				c.mu.Lock()
				defer c.mu.Unlock()
				for len(p.blocks) < len(blocks) {
					p.append(blocks[len(p.blocks)])
				}
			})
		})
	}
}

func (p *clusterPeer) state() *chain.State {
	p.c.mu.Lock()
	defer p.c.mu.Unlock()
	return p.states[len(p.states)-1]
}

func (p *clusterPeer) header(height uint64) (block.SignedHeader, error) {
	p.c.mu.Lock()
	defer p.c.mu.Unlock()
	return p.blocks[height-1].SignedHeader, nil
}

func (p *clusterPeer) seal(height uint64) (*block.Seal, error) {
	p.c.mu.Lock()
	defer p.c.mu.Unlock()
	return p.c.seals[p.blocks[height-1].ID()], nil
}

// check returns an error if a block cannot be the next one.
func (p *clusterPeer) check(b *block.Block) error {
	if p.lies {
		return nil
	}
	if p.damaged.Load() {
		p.lacksIDs.Store(true)
		return errors.New("the index is damaged")
	}
	if b.Producer == p.key.Public() {
		time.Sleep(time.Duration(p.checkTime.Load()))
	}
	s := p.state()
	checked, err := s.Rules().Check(b, chain.Verified{Header: b.Producer == p.key.Public()})
	if err != nil {
		return err
	}
	p.c.mu.Lock()
	defer p.c.mu.Unlock()
	_, err = s.Apply(checked, func(id block.ID) (uint64, error) { return p.heightOf(id), nil })
	return err
}

// heightOf returns the height at which a transaction is committed, or zero. The caller must hold the lock.
func (p *clusterPeer) heightOf(id block.ID) uint64 { return p.heights[id] }

func (p *clusterPeer) committed(id block.ID) (bool, error) {
	p.c.mu.Lock()
	defer p.c.mu.Unlock()
	return p.heightOf(id) > 0, nil
}
