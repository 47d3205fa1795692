package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	"grapevine/app"
	"grapevine/block/sig"
	"grapevine/genesis"
	"grapevine/internal/home/witness"
	"grapevine/internal/hooks/ledgerhook"
	"grapevine/internal/test/simlinks"
	"grapevine/internal/test/testkit"
	"grapevine/ledger"
	"grapevine/node"
	"grapevine/ordering"
)

// network is four orderers with the store, as whole nodes on simulated links. It needs a bubble of synctest.
type network struct {
	t       *testing.T
	genesis *genesis.Genesis
	links   *simlinks.Network
	peers   [4]*peer
	newApp  func() app.Application
}

type peer struct {
	key    sig.Key
	number int
	dir    string
	ledger *ledger.Memory
	app    *process
	side   atomic.Int64 // packets pass only between peers on the same side
	run    atomic.Pointer[run]
}

// run is a peer from a start to a kill.
type run struct {
	*node.Node
	*simlinks.Process
}

func newNetwork(t *testing.T, newApp func() app.Application) *network {
	w := &network{t: t, newApp: newApp}
	var ids []string
	for i := range w.peers {
		p := &peer{key: sig.NewKey([32]byte{1, byte(i)}), number: i, dir: t.TempDir(), ledger: ledger.NewMemory()}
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
	w.links = simlinks.New(
		func(_, to int) time.Duration { return time.Duration(10+15*to) * time.Millisecond }, // so that the peers are at different heights
		func(from, to net.Addr, _ int) bool { return w.sideOf(from) != w.sideOf(to) },
	)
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

func (w *network) sideOf(a net.Addr) int64 { return w.peers[simlinks.Host(a)].side.Load() }

func (w *network) start(p *peer) {
	cfg := node.Config{Genesis: w.genesis, Key: p.key, Dir: p.dir, App: p.app, Logger: testkit.Logger(w.t, fmt.Sprint("peer ", p.number))}
	w.links.Attach(&cfg, p.number, simlinks.UsualRate, simlinks.UsualRate)
	for _, other := range w.peers {
		if other != p {
			cfg.Bootstrap = append(cfg.Bootstrap, simlinks.Address(other.number)+"/p2p/"+genesis.PeerID(other.key.Public()))
		}
	}
	ledgerhook.Open = func(cfg ledger.Config) (*ledger.Ledger, error) {
		cfg.Dir, cfg.Memory = "", p.ledger
		return ledger.Open(cfg)
	}
	n, err := node.New(cfg)
	w.must(err)
	p.run.Store(&run{n, simlinks.Start(w.t.Context(), n.Run)})
}

// kill stops a peer without a word to others. For them that is a crash.
func (w *network) kill(p *peer) {
	const nowhere = -1
	side := p.side.Swap(nowhere)
	if err := p.run.Load().Stop(); err != nil {
		w.t.Error(err)
	}
	p.side.Store(side)
}

func (w *network) close() {
	for _, p := range w.peers {
		w.kill(p)
	}
	w.links.Close()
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
