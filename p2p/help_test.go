package p2p

import (
	"bytes"
	"context"
	"crypto/sha256"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/libp2p/go-libp2p/core/peer"
	ma "github.com/multiformats/go-multiaddr"
	"github.com/prometheus/client_golang/prometheus"
	dto "github.com/prometheus/client_model/go"

	"grapevine/block/sig"
	"grapevine/chain"
	"grapevine/genesis"
	"grapevine/internal/test/testkit"
	"grapevine/p2p/wire"
)

func testKey(i int) sig.Key { return sig.NewKey(sha256.Sum256([]byte{byte(i), byte(i >> 8)})) }

func testGenesis(t testing.TB, name string, admitted ...string) *genesis.Genesis {
	t.Helper()
	g := genesis.Genesis{
		ChainID:   name,
		Ordering:  genesis.Ordering{Type: "solo", Orderer: genesis.PeerID(testKey(0).Public())},
		Admission: genesis.Admission{Type: "open"},
	}
	if len(admitted) > 0 {
		g.Admission = genesis.Admission{Type: "list", Peers: admitted}
	}
	out, err := genesis.New(g)
	if err != nil {
		t.Fatal(err)
	}
	return out
}

// networkOf returns the network of a genesis, with the state before the first block.
func networkOf(g *genesis.Genesis) Network {
	begun := chain.AtGenesis(g)
	return Network{ID: g.ID(), Name: g.ChainID, State: func() *chain.State { return begun }, FormOf: g.EquivalentFile}
}

func testNetwork(t testing.TB, name string, admitted ...string) Network {
	t.Helper()
	return networkOf(testGenesis(t, name, admitted...))
}

// seen is one call of a Handler.
type seen struct {
	what string // up, down, or a lane
	peer wire.PeerID
	msg  string
}

// recorder is a Handler that records its calls, and lets a test wait for them.
type recorder struct {
	lock    sync.Mutex
	all     []seen
	changed chan struct{}
	hold    chan struct{} // when not nil, Receive waits for it to be closed
	held    chan struct{} // receives a value when Receive begins to wait
}

func newRecorder() *recorder {
	return &recorder{changed: make(chan struct{}), held: make(chan struct{}, 1000)}
}

func (r *recorder) add(s seen) {
	r.lock.Lock()
	defer r.lock.Unlock()
	r.all = append(r.all, s)
	close(r.changed)
	r.changed = make(chan struct{})
}

func (r *recorder) PeerUp(p wire.PeerID, _ wire.Hello) { r.add(seen{"up", p, ""}) }
func (r *recorder) PeerDown(p wire.PeerID)             { r.add(seen{"down", p, ""}) }
func (r *recorder) Receive(p wire.PeerID, lane wire.Lane, msg []byte) {
	r.lock.Lock()
	hold := r.hold
	r.lock.Unlock()
	if hold != nil {
		r.held <- struct{}{}
		<-hold
	}
	r.add(seen{lane.String(), p, string(msg)})
}

func (r *recorder) history() []seen {
	r.lock.Lock()
	defer r.lock.Unlock()
	return slices.Clone(r.all)
}

// await returns once cond holds for the recorded calls, or fails the test.
func (r *recorder) await(t testing.TB, what string, cond func([]seen) bool) {
	t.Helper()
	timeout := time.After(testkit.Deadline())
	for {
		r.lock.Lock()
		ok, changed := cond(r.all), r.changed
		r.lock.Unlock()
		if ok {
			return
		}
		select {
		case <-changed:
		case <-timeout:
			t.Fatalf("timed out waiting for %s; events: %v", what, r.history())
		}
	}
}

func (r *recorder) awaitSeen(t testing.TB, want ...seen) {
	t.Helper()
	r.await(t, fmt.Sprint(want), func(all []seen) bool {
		for _, w := range want {
			if !slices.Contains(all, w) {
				return false
			}
		}
		return true
	})
}

func count(all []seen, what string) int {
	n := 0
	for _, s := range all {
		if s.what == what {
			n++
		}
	}
	return n
}

// logs records what a host logs, and lets a test wait for it.
type logs struct {
	mu  sync.Mutex
	buf bytes.Buffer
	new chan struct{}
}

func newLogs() *logs { return &logs{new: make(chan struct{})} }

func (l *logs) Write(b []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	close(l.new)
	l.new = make(chan struct{})
	return l.buf.Write(b)
}

func (l *logs) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.buf.String()
}

func (l *logs) logger() *slog.Logger {
	return slog.New(slog.NewTextHandler(l, &slog.HandlerOptions{Level: slog.LevelDebug}))
}

// awaitLine waits for a line that contains all of the words.
func (l *logs) awaitLine(t testing.TB, words ...string) {
	t.Helper()
	l.await(t, fmt.Sprintf("a line with %q", words), func(line string) bool {
		return !slices.ContainsFunc(words, func(w string) bool { return !strings.Contains(line, w) })
	})
}

// await waits for a line that satisfies cond, and returns the whole log.
func (l *logs) await(t testing.TB, what string, so func(line string) bool) string {
	t.Helper()
	timeout := time.After(testkit.Deadline())
	for {
		l.mu.Lock()
		text, changed := l.buf.String(), l.new
		l.mu.Unlock()
		for line := range strings.Lines(text) {
			if so(line) {
				return text
			}
		}
		select {
		case <-changed:
		case <-timeout:
			t.Fatalf("the log has no line with %s:\n%s", what, text)
		}
	}
}

// node is a running host with its log and recorded calls.
type node struct {
	*Host
	*recorder
	logs   *logs
	cancel context.CancelFunc
	err    error
	ended  chan struct{} // closed when Run has returned, and err is set
}

// listen opens a host on loopback, with a configuration that change has modified.
func listen(t testing.TB, i int, change func(*Config)) *node {
	t.Helper()
	n := &node{recorder: newRecorder(), logs: newLogs(), ended: make(chan struct{})}
	cfg := Config{
		Key:      testKey(i),
		Network:  testNetwork(t, "test"),
		Listen:   []string{"/ip4/127.0.0.1/udp/0/quic-v1"},
		Software: fmt.Sprintf("test %d", i),
		Logger:   n.logs.logger(),
	}
	if change != nil {
		change(&cfg)
	}
	h, err := Listen(cfg)
	if err != nil {
		t.Fatal(err)
	}
	n.Host = h
	testkit.PrintOnFailure(t, fmt.Sprint("host ", i), n.logs.String)
	return n
}

func (n *node) start() *node {
	ctx, cancel := context.WithCancel(context.Background())
	n.cancel = cancel
	go func() {
		n.err = n.Run(ctx, n.recorder)
		close(n.ended)
	}()
	return n
}

func (n *node) stop(t testing.TB) {
	t.Helper()
	n.cancel()
	select {
	case <-n.ended:
	case <-time.After(testkit.Deadline()):
		t.Fatal("the host does not stop")
	}
}

// startNode runs a host on loopback until the test ends.
func startNode(t testing.TB, i int, change func(*Config)) *node {
	t.Helper()
	n := listen(t, i, change).start()
	t.Cleanup(func() { n.stop(t) })
	return n
}

func bootstrap(nodes ...*node) func(*Config) {
	return func(c *Config) {
		for _, n := range nodes {
			c.Bootstrap = append(c.Bootstrap, n.Addrs()...)
		}
	}
}

// awaitMesh waits until a host's topic has a mesh with the given number of peers.
func awaitMesh(t testing.TB, n *node, peers int) {
	t.Helper()
	testkit.Wait(t, fmt.Sprintf("a mesh of %d peers", peers), func() bool { return n.topic.tracer.meshSize() >= peers })
}

func mustAddrs(t testing.TB, list ...string) []ma.Multiaddr {
	t.Helper()
	out, err := parseAddrs("test", list)
	if err != nil {
		t.Fatal(err)
	}
	return out
}

func mustParse(t testing.TB, n *node, bootstrap []string) []peer.AddrInfo {
	t.Helper()
	c := n.cfg
	c.Bootstrap = bootstrap
	a, err := c.parse(n.self)
	if err != nil {
		t.Fatal(err)
	}
	return a.bootstrap
}

func valueOf(t testing.TB, m prometheus.Metric) float64 {
	t.Helper()
	var out dto.Metric
	if err := m.Write(&out); err != nil {
		t.Fatal(err)
	}
	return out.GetCounter().GetValue()
}
