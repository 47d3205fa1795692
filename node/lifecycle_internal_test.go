package node

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/block"
	"grapevine/block/sig"
	"grapevine/genesis"
	"grapevine/mempool"
	"grapevine/ordering"
	"grapevine/p2p"
)

// names returns the names of the files in a directory.
func names(t *testing.T, dir string) string {
	t.Helper()
	entries, err := os.ReadDir(dir)
	if err != nil {
		t.Fatal(err)
	}
	var all []string
	for _, e := range entries {
		all = append(all, e.Name())
	}
	return strings.Join(all, " ")
}

// If a first start fails, for whatever reason, it leaves no files that belong to its network. If a later start fails,
// the existing files are kept.
func TestFailedFirstStartLeavesNoFiles(t *testing.T) {
	key := sig.NewKey([32]byte{1})
	g, err := genesis.New(genesis.Genesis{
		ChainID: "test", Admission: genesis.Admission{Type: "open"},
		Ordering: genesis.Ordering{Type: "solo", Orderer: genesis.PeerID(key.Public())},
	})
	if err != nil {
		t.Fatal(err)
	}
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	_, port, _ := net.SplitHostPort(listener.Addr().String())
	for _, c := range []struct {
		name string
		lock block.ID
		cfg  Config
	}{
		{"the API's port is taken", g.ID(), Config{API: listener.Addr().String()}},
		{"the peers' port is taken", g.ID(), Config{Listen: []string{"/ip4/127.0.0.1/tcp/" + port}}},
		{"the lock belongs to another network", block.ID{7}, Config{}},
	} {
		t.Run(c.name, func(t *testing.T) {
			c.cfg.Dir, c.cfg.Key, c.cfg.Genesis = t.TempDir(), key, g
			if err := ordering.CreateLock(filepath.Join(c.cfg.Dir, lockFile), c.lock); err != nil {
				t.Fatal(err)
			}
			if n, err := New(c.cfg); err == nil {
				n.Close()
				t.Fatal("the start succeeded")
			}
			if got := names(t, c.cfg.Dir); got != lockFile {
				t.Errorf("the failed start left %s", got)
			}
		})
	}
	cfg := Config{Dir: t.TempDir(), Key: key, Genesis: g}
	n, err := New(cfg)
	if err == nil {
		err = n.Close()
	}
	if err != nil {
		t.Fatal(err)
	}
	before := names(t, cfg.Dir)
	cfg.API = listener.Addr().String()
	if n, err := New(cfg); err == nil {
		n.Close()
		t.Fatal("the start succeeded")
	}
	if after := names(t, cfg.Dir); after != before || !strings.Contains(after, ledgerDir) {
		t.Errorf("a later failed start left %s of %s", after, before)
	}
}

// A peer without any address to dial logs a warning, since it may stay alone forever.
func TestMissingBootstrapIsLogged(t *testing.T) {
	orderer, other := sig.NewKey([32]byte{1}), sig.NewKey([32]byte{2})
	g, err := genesis.New(genesis.Genesis{
		ChainID: "test", Admission: genesis.Admission{Type: "open"},
		Ordering: genesis.Ordering{Type: "solo", Orderer: genesis.PeerID(orderer.Public())},
	})
	if err != nil {
		t.Fatal(err)
	}
	at := func(key sig.Key) string { return "/ip4/127.0.0.1/udp/1/quic-v1/p2p/" + genesis.PeerID(key.Public()) }
	savedNeighbours := t.TempDir()
	if err := os.WriteFile(filepath.Join(savedNeighbours, p2p.NeighboursFile), []byte(at(orderer)+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, test := range []struct {
		who       string
		key       sig.Key
		dir       string
		bootstrap []string
		want      bool
	}{
		{"the orderer", orderer, t.TempDir(), nil, false},
		{"another peer", other, t.TempDir(), nil, true},
		{"with its own address in bootstrap", other, t.TempDir(), []string{at(other)}, true},
		{"with the orderer in bootstrap", other, t.TempDir(), []string{at(orderer)}, false},
		{"with the orderer among its saved neighbours", other, savedNeighbours, nil, false},
	} {
		var log bytes.Buffer
		n, err := New(Config{Dir: test.dir, Key: test.key, Bootstrap: test.bootstrap, Genesis: g, Logger: slog.New(slog.NewTextHandler(&log, nil))})
		if err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		if err := n.Run(ctx); err != nil {
			t.Fatal(err)
		}
		if strings.Contains(log.String(), "no bootstrap peers") != test.want {
			t.Errorf("%s: want %v; the log is\n%s", test.who, test.want, log.String())
		}
	}
}

// A peer may start although the genesis does not admit it, even if the genesis names no administrators: the network may have been
// upgraded since, and have admitted the peer.
func TestPeerThatTheGenesisDoesNotAdmit(t *testing.T) {
	orderer, other := sig.NewKey([32]byte{1}), sig.NewKey([32]byte{2})
	g, err := genesis.New(genesis.Genesis{
		ChainID: "test", Admission: genesis.Admission{Type: "list", Peers: []string{genesis.PeerID(orderer.Public())}},
		Ordering: genesis.Ordering{Type: "solo", Orderer: genesis.PeerID(orderer.Public())},
	})
	if err != nil {
		t.Fatal(err)
	}
	if err := (Config{Key: orderer, Genesis: g}).Check(); err != nil {
		t.Error(err)
	}
	if err := (Config{Key: other, Genesis: g}).Check(); err != nil {
		t.Errorf("a peer that is not admitted: %v", err)
	}
}

var errDuringHandOver = errors.New("the log cannot be written")

// failingHandOver is a consensus that fails while it hands over.
type failingHandOver struct {
	ordering.Consensus
	begun, closed chan struct{}
	hasEnded      atomic.Bool
}

func (c *failingHandOver) Run(context.Context, ordering.Blocks) error {
	<-c.begun
	return errDuringHandOver
}

func (c *failingHandOver) HandOver(ctx context.Context) {
	close(c.begun)
	<-ctx.Done()
	select {
	case <-c.closed:
	case <-time.After(200 * time.Millisecond): // its last work
		c.hasEnded.Store(true)
	}
}

func (c *failingHandOver) Close() error {
	close(c.closed)
	return nil
}

func TestNodeClosesNothingDuringItsHandOver(t *testing.T) {
	c, cfg := &failingHandOver{begun: make(chan struct{}), closed: make(chan struct{})}, soloConfig(t)
	cfg.NewConsensus = func(ordering.ReplicaConfig) (ordering.Consensus, error) { return c, nil }
	n, err := New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	ctx, stop := context.WithCancel(t.Context())
	stop()
	if err := n.Run(ctx); !errors.Is(err, errDuringHandOver) {
		t.Errorf("Run: %v, want %v", err, errDuringHandOver)
	}
	if !c.hasEnded.Load() {
		t.Error("the consensus was closed, and Run has returned, before the end of HandOver")
	}
}

// The pool is closed next, so that no submission may run afterwards.
func TestOwnSubmissionsEndBeforeCloseReturns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var ended atomic.Int32
		s := &ownSubmissions{log: slog.New(slog.DiscardHandler), submit: func(ctx context.Context, _ []*block.Tx) ([]mempool.Verdict, error) {
			<-ctx.Done()
			time.Sleep(time.Second) // a write to the journal
			ended.Add(1)
			return nil, ctx.Err()
		}}
		s.ctx, s.cancel = context.WithCancel(t.Context())
		s.begin(nil)
		s.begin(nil)
		if s.close(); ended.Load() != 2 {
			t.Errorf("%d of 2 submissions have ended", ended.Load())
		}
		s.begin(nil)
		if time.Sleep(time.Minute); ended.Load() != 2 {
			t.Error("a submission has begun after close")
		}
	})
}

// Live succeeds only while both loops run and are not blocked.
func TestLive(t *testing.T) {
	blocked, release := make(chan struct{}), make(chan struct{})
	cfg := soloConfig(t)
	cfg.OnAccepted = func(Accepted) { // in the dissemination loop, where it must not block
		close(blocked)
		<-release
	}
	checkLive := func(n *Node, ctx context.Context, want string) {
		t.Helper()
		if err := n.Live(ctx); want == "" && err != nil || want != "" && (err == nil || !strings.Contains(err.Error(), want)) {
			t.Errorf("Live: %v, want %q", err, want)
		}
	}
	n, ended := startNode(t, cfg)
	checkLive(n, t.Context(), "")
	tx := sig.NewKey([32]byte{2}).SignTx(n.cfg.Genesis.ID(), block.TxFields{Expiry: 100})
	if _, err := n.Submit(t.Context(), []*block.Tx{tx}); err != nil {
		t.Fatal(err)
	}
	<-blocked
	soon, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
	defer cancel()
	checkLive(n, soon, "does not answer")
	close(release)
	checkLive(n, t.Context(), "")
	if err := n.Close(); err != nil {
		t.Fatal(err)
	}
	<-ended
	checkLive(n, t.Context(), "does not answer")
}
