package client_test

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"grapevine/api"
	"grapevine/block"
	"grapevine/block/sig"
	"grapevine/chain"
	"grapevine/client"
	"grapevine/genesis"
	"grapevine/internal/test/testkit"
	"grapevine/ledger"
	"grapevine/mempool"
)

// lifetime is the max_lifetime of a test network.
const lifetime = 20

const patience = 10 * time.Second

// network has real APIs, ledgers and pools in memory, for virtual time. It commits a transaction at once, at all peers that are not cut off.
type network struct {
	t        *testing.T
	genesis  *genesis.Genesis
	orderer  sig.Key
	peers    map[string]*peer
	withApps bool // peers that are added have an application

	mu     sync.Mutex // guards all below, and the mutable fields of the peers
	blocks []*block.Block
}

type peer struct {
	ledger *ledger.Ledger
	pool   *mempool.Pool
	memory *api.Memory

	app   *application                // nil: none
	rules atomic.Pointer[chain.Rules] // for the writers of its pool

	conns     []net.Conn
	down      bool // it refuses connections
	hung      bool // it accepts connections, and never answers
	cutOff    bool // it answers, but neither spreads transactions nor gets blocks
	submitted []block.ID
	// onSubmit may refuse a transaction. It is called under the network's lock.
	onSubmit func(*block.Tx) error
	// diesOnSubmit makes it go down after it has taken a transaction, and before it answers.
	diesOnSubmit bool
}

func newNetwork(t *testing.T, chainID string, names ...string) *network {
	n := &network{t: t, orderer: sig.NewKey([32]byte{1}), peers: map[string]*peer{}}
	n.genesis = testkit.Must(genesis.New(genesis.Genesis{
		ChainID:   chainID,
		Ordering:  genesis.Ordering{Type: "solo", Orderer: genesis.PeerID(n.orderer.Public())},
		Admission: genesis.Admission{Type: "open"},
		Limits:    genesis.Limits{MaxLifetime: lifetime},
	}))
	for _, name := range names {
		n.add(name)
	}
	return n
}

// add starts a peer. If the chain has blocks, the peer begins at a snapshot, and has none of them.
func (n *network) add(name string) *peer {
	p := &peer{ledger: testkit.Must(ledger.Open(ledger.Config{Genesis: n.genesis})), memory: api.NewMemory()}
	if len(n.blocks) > 0 {
		s := &chain.Snapshot{Last: chain.SealedHeader{SignedHeader: n.blocks[len(n.blocks)-1].SignedHeader}}
		if err := p.ledger.Install(s, testkit.Must(chain.AtGenesis(n.genesis).Join(s))); err != nil {
			n.t.Fatal(err)
		}
	}
	p.rules.Store(&chain.Rules{})
	p.pool = testkit.Must(mempool.Open(mempool.Config{
		Limits: n.genesis.BlockLimits(), Committed: p.ledger.HasTx, CurrentWriters: func() mempool.Writers { return p.rules.Load() },
	}))
	var application api.Application
	if n.withApps {
		p.app = newApplication(p.ledger)
		application = p.app
	}
	server := testkit.Must(api.Listen(api.Config{
		App:      application,
		Listener: p.memory, Hosts: []string{name + ".localhost"}, Genesis: n.genesis, Ledger: p.ledger, Pool: p.pool,
		Submit: func(_ context.Context, txs []*block.Tx) ([]mempool.Verdict, error) { return n.submit(p, txs), nil },
	}))
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan error, 1)
	go func() { ended <- server.Run(ctx) }()
	n.t.Cleanup(func() {
		n.set(name, (*peer).kill)
		cancel()
		if err := errors.Join(<-ended, p.pool.Close(), p.ledger.Close()); err != nil {
			n.t.Error(err)
		}
	})
	n.peers[name] = p
	return p
}

func (n *network) submit(p *peer, txs []*block.Tx) (verdicts []mempool.Verdict) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, t := range txs {
		p.submitted = append(p.submitted, t.ID())
		err := errors.Join(t.CheckExpiry(p.ledger.Tip().Height+1, n.genesis.BlockLimits()), sig.VerifyTx(n.genesis.ID(), t))
		if err == nil && p.onSubmit != nil {
			err = p.onSubmit(t)
		}
		v := mempool.Verdict{Status: mempool.Refused, Err: err}
		if _, notFound := p.ledger.FindTx(t.ID()); notFound == nil {
			v = mempool.Verdict{Status: mempool.Committed}
		} else if err == nil {
			v = testkit.Must(p.pool.Submit(time.Now(), []*block.Tx{t}))[0]
			if !p.cutOff {
				n.commit(t.Clone())
			}
		}
		verdicts = append(verdicts, v)
	}
	if p.diesOnSubmit {
		p.kill()
	}
	return verdicts
}

// commit appends a block. The caller holds the lock.
func (n *network) commit(txs ...*block.Tx) {
	tip := chain.AtGenesis(n.genesis).Tip
	if len(n.blocks) > 0 {
		last := n.blocks[len(n.blocks)-1]
		tip = block.Tip{Height: last.Height, ID: last.ID(), TimeNano: last.TimeNano}
	}
	h := block.Draft(n.genesis.ID(), n.genesis.BlockLimits(), tip, time.Now().UnixNano(), n.orderer.Public(), txs)
	n.blocks = append(n.blocks, block.New(n.orderer.SignHeader(h), txs))
	for _, p := range n.peers {
		n.catchUp(p)
	}
}

func (n *network) catchUp(p *peer) {
	for !p.cutOff && p.ledger.Tip().Height < uint64(len(n.blocks)) {
		b := n.blocks[p.ledger.Tip().Height]
		if err := p.ledger.Append(b); err != nil {
			panic(err)
		}
		p.pool.Committed(time.Now(), b.Height, b.Txs)
	}
}

// grow appends a block with these payloads.
func (n *network) grow(payloads ...string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	var txs []*block.Tx
	for _, payload := range payloads {
		txs = append(txs, n.orderer.SignTx(n.genesis.ID(), block.TxFields{Expiry: uint64(len(n.blocks) + 1), Payload: []byte(payload)}))
	}
	n.commit(txs...)
}

// count returns how often the chain has a payload.
func (n *network) count(payload string) (count int) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, b := range n.blocks {
		for _, t := range b.Txs {
			if string(t.Payload) == payload {
				count++
			}
		}
	}
	return count
}

// set changes a peer.
func (n *network) set(name string, change func(*peer)) {
	n.mu.Lock()
	defer n.mu.Unlock()
	change(n.peers[name])
	n.catchUp(n.peers[name])
}

func (p *peer) kill() {
	p.down = true
	for _, c := range p.conns {
		c.Close()
	}
}

func (p *peer) hang()    { p.kill(); p.down, p.hung = false, true }
func (p *peer) restart() { p.down = false }
func (p *peer) cut()     { p.cutOff = true }

// dial connects to the peer whose name is the first label of the address.
func (n *network) dial(ctx context.Context, _, addr string) (conn net.Conn, err error) {
	name, _, _ := strings.Cut(addr, ".")
	n.mu.Lock()
	p := n.peers[name]
	down, hung := p.down, p.hung
	n.mu.Unlock()
	switch {
	case down:
		return nil, &net.OpError{Op: "dial", Err: errors.New("connection refused")}
	case hung:
		var far net.Conn
		conn, far = net.Pipe()
		go func() {
			for buffer, err := make([]byte, 4096), error(nil); err == nil; _, err = far.Read(buffer) {
			}
		}()
	default:
		if conn, err = p.memory.DialContext(ctx, "", ""); err != nil {
			return nil, err
		}
	}
	n.set(name, func(p *peer) { p.conns = append(p.conns, conn) })
	return conn, nil
}

// client returns a client of the named peers.
func (n *network) client(names ...string) *client.Client {
	cfg := client.Config{Key: sig.NewKey([32]byte{2}), Network: n.genesis.ID(), Patience: patience, Dial: n.dial}
	for _, name := range names {
		cfg.Peers = append(cfg.Peers, name+".localhost")
	}
	c := testkit.Must(client.New(cfg))
	n.t.Cleanup(c.Close)
	return c
}

// wantOneTransaction fails unless the peers have got only the same bytes.
func (n *network) wantOneTransaction() {
	n.t.Helper()
	n.mu.Lock()
	defer n.mu.Unlock()
	var ids []block.ID
	for _, p := range n.peers {
		ids = append(ids, p.submitted...)
	}
	if len(slices.Compact(ids)) != 1 {
		n.t.Errorf("the peers have got the transactions %s, want one", fmt.Sprint(ids))
	}
}
