package main

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"path/filepath"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/marcopolo/simnet"

	"grapevine/app"
	"grapevine/block/sig"
	"grapevine/genesis"
	"grapevine/internal/home/witness"
	"grapevine/internal/hooks/ledgerhook"
	"grapevine/ledger"
	"grapevine/node"
	"grapevine/ordering"
)

// network is four orderers with the store, as whole nodes on simulated links. It needs a bubble of synctest.
type network struct {
	t       *testing.T
	genesis *genesis.Genesis
	links   *simnet.Simnet
	peers   [4]*peer
	newApp  func() app.Application
}

type peer struct {
	key    sig.Key
	ip     net.IP
	dir    string
	ledger *ledger.Memory
	app    *process
	side   atomic.Int64 // packets pass only between peers on the same side
	run    atomic.Pointer[run]
}

// run is a peer from a start to a kill.
type run struct {
	*node.Node
	ctx    context.Context
	cancel context.CancelFunc
	ended  sync.WaitGroup
}

func newNetwork(t *testing.T, newApp func() app.Application) *network {
	w := &network{t: t, newApp: newApp}
	var ids []string
	for i := range w.peers {
		p := &peer{key: sig.NewKey([32]byte{1, byte(i)}), ip: simnet.IntToPublicIPv4(i + 1), dir: t.TempDir(), ledger: ledger.NewMemory()}
		p.app = &process{Application: newApp(), restart: newApp}
		w.peers[i], ids = p, append(ids, genesis.PeerID(p.key.Public()))
	}
	var err error
	w.genesis, err = genesis.New(genesis.Genesis{
		ChainID: "kvstore", Ordering: genesis.Ordering{Type: "bft", Orderers: genesis.NewPeerList(ids...)}, Admission: genesis.Admission{Type: "open"},
		Administrators: genesis.Administrators{Keys: []string{genesis.PeerID(sig.NewKey([32]byte{2}).Public())}, Threshold: 1},
		Limits:         genesis.Limits{MaxLifetime: genesis.NewMaxLifetime},
	})
	w.must(err)
	w.links = &simnet.Simnet{Logger: slog.New(slog.DiscardHandler), LatencyFunc: func(p *simnet.Packet) time.Duration {
		return time.Duration(10+15*w.indexOf(p.To)) * time.Millisecond // so that the peers are at different heights
	}}
	w.links.Start()
	for _, p := range w.peers {
		w.must(errors.Join(ordering.CreateLock(filepath.Join(p.dir, "orderer.lock"), w.genesis.ID()), witness.Write(p.dir, p.key.Public())))
		w.start(p)
	}
	return w
}

func (w *network) must(err error) {
	w.t.Helper()
	if err != nil {
		w.t.Fatal(err)
	}
}

func (w *network) indexOf(a net.Addr) int {
	for i, p := range w.peers {
		if p.ip.Equal(a.(*net.UDPAddr).IP) {
			return i
		}
	}
	panic(fmt.Sprint("no peer is at ", a))
}

func (p *peer) address() string { return fmt.Sprintf("/ip4/%s/udp/4001/quic-v1", p.ip) }

func (w *network) start(p *peer) {
	cfg := node.Config{Genesis: w.genesis, Key: p.key, Dir: p.dir, App: p.app, Listen: []string{p.address()}, SourceIP: p.ip}
	cfg.ListenPacket = func(a *net.UDPAddr) (net.PacketConn, error) {
		link := simnet.LinkSettings{BitsPerSecond: 50 * simnet.Mibps}
		return &socket{w.links.NewEndpoint(a, simnet.NodeBiDiLinkSettings{Uplink: link, Downlink: link}), w, p}, nil
	}
	for _, other := range w.peers {
		if other != p {
			cfg.Bootstrap = append(cfg.Bootstrap, other.address()+"/p2p/"+genesis.PeerID(other.key.Public()))
		}
	}
	ledgerhook.Open = func(cfg ledger.Config) (*ledger.Ledger, error) {
		cfg.Dir, cfg.Memory = "", p.ledger
		return ledger.Open(cfg)
	}
	n, err := node.New(cfg)
	w.must(err)
	r := &run{Node: n}
	r.ctx, r.cancel = context.WithCancel(w.t.Context())
	r.ended.Go(func() {
		if err := n.Run(r.ctx); err != nil {
			w.t.Error(err)
		}
	})
	p.run.Store(r)
}

// kill stops a peer without a word to others. For them that is a crash.
func (p *peer) kill() {
	const nowhere = -1
	side := p.side.Swap(nowhere)
	p.run.Load().cancel()
	p.run.Load().ended.Wait()
	p.side.Store(side)
}

func (w *network) close() {
	for _, p := range w.peers {
		p.kill()
	}
	w.links.Close()
}

// socket drops the packets between the sides of a partition.
type socket struct {
	*simnet.SimConn
	w     *network
	owner *peer
}

func (s *socket) WriteTo(packet []byte, to net.Addr) (int, error) {
	if s.owner.side.Load() != s.w.peers[s.w.indexOf(to)].side.Load() {
		return len(packet), nil
	}
	return s.SimConn.WriteTo(packet, to)
}

// process is an application that outlives its peer, and can crash on its own.
type process struct {
	app.Application
	restart func() app.Application
	calls   atomic.Int64 // of Execute and Commit until it crashes; not positive: it does not
}

// crashes loses the state if this call is the fatal one.
func (p *process) crashes() error {
	if p.calls.Add(-1) != 0 {
		return nil
	}
	p.Application = p.restart()
	return errors.New("killed")
}

func (p *process) Execute(ctx context.Context, b app.Block) (app.Outcome, error) {
	if err := p.crashes(); err != nil {
		return app.Outcome{}, err
	}
	return p.Application.Execute(ctx, b)
}

func (p *process) Commit(ctx context.Context) error {
	if err := p.crashes(); err != nil {
		return err
	}
	return p.Application.Commit(ctx)
}
