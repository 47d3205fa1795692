package check

import (
	"cmp"
	"context"
	"crypto/x509"
	"fmt"
	"log/slog"
	"net"
	"net/http/httptest"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"grapevine/block/sig"
	"grapevine/genesis"
	"grapevine/internal/api/access"
	"grapevine/internal/files/homefile"
	"grapevine/internal/hooks/intercept"
	"grapevine/internal/p2p/address"
	"grapevine/internal/test/testkit"
	"grapevine/node"
	"grapevine/p2p/wire"
)

func TestMain(m *testing.M) { os.Exit(testkit.Run(m)) }

func key(i int) sig.Key { return sig.NewKey([32]byte{byte(i + 1)}) }
func id(i int) string   { return genesis.PeerID(key(i).Public()) }

// newGenesis returns a permissioned network with the orderer 0 and the member 1.
func newGenesis(name string) *genesis.Genesis {
	return testkit.Must(genesis.New(genesis.Genesis{
		ChainID:   name,
		Ordering:  genesis.Ordering{Type: "solo", Orderer: id(0)},
		Admission: genesis.Admission{Type: "list", Peers: []string{id(0), id(1)}},
	}))
}

// portsTried counts the candidates of onFreePort, so that it repeats none soon.
var portsTried atomic.Int64

// onFreePort returns loopback addresses for QUIC and TCP with one port. The port lies above those of testnets, and below
// those that the system gives to a visitor's socket.
func onFreePort() []string {
	const first, count = 32_001, 700
	for {
		port := first + (int64(os.Getpid())*97+portsTried.Add(1))%count
		addr := fmt.Sprint("127.0.0.1:", port)
		if tryBind("tcp4", addr) == nil && tryBind("udp4", addr) == nil {
			return address.WithFallbacks([]string{fmt.Sprint("/ip4/127.0.0.1/tcp/", port)})
		}
	}
}

func tcpAddr(l net.Listener) string {
	return fmt.Sprintf("/ip4/127.0.0.1/tcp/%d", l.Addr().(*net.TCPAddr).Port)
}

// run runs a node until the test ends, and waits until it is ready.
func run(ctx context.Context, t *testing.T, cfg node.Config) *node.Node {
	cfg.Logger = cmp.Or(cfg.Logger, testkit.Logger(t, "the node"))
	n := testkit.Must(node.New(cfg))
	var running sync.WaitGroup
	running.Go(func() { n.Run(ctx) })
	t.Cleanup(running.Wait)
	testkit.WaitNoError(t, "the node is ready", n.Ready)
	return n
}

// newMember starts an orderer, and returns a member that has not been started.
func newMember(ctx context.Context, t *testing.T) Peer {
	g := newGenesis("trade")
	orderer := run(ctx, t, node.Config{Genesis: g, Key: key(0), Listen: onFreePort(), Alone: true})
	return Peer{Config: node.Config{Genesis: g, Key: key(1), Dir: t.TempDir(), Bootstrap: orderer.Addrs()}}
}

// wantLine checks that there is a line with a level and all texts.
func wantLine(t *testing.T, lines Lines, level Level, texts ...string) {
	t.Helper()
	for _, l := range lines {
		lacks := func(text string) bool { return !strings.Contains(fmt.Sprint(l), text) }
		if l.Level == level && !slices.ContainsFunc(texts, lacks) {
			return
		}
	}
	t.Errorf("no line says %s and %q: %q", level, texts, lines)
}

// wantNoAlarm ignores the warnings that depend on the machine.
func wantNoAlarm(t *testing.T, lines Lines) {
	t.Helper()
	for _, l := range lines {
		if l.Level == Fail || l.Level == Warn && !slices.Contains([]string{"disk", "path", "process"}, l.Topic) {
			t.Errorf("an alarm: %q", l)
		}
	}
}

func TestHealthyPeerRaisesNoAlarmBeforeAndAfterItsStart(t *testing.T) {
	testkit.Slow(t)
	p := newMember(t.Context(), t)
	p.Listen, p.API = onFreePort(), "127.0.0.1:0"
	p.Advertise = p.Listen[:1]

	before := Run(t.Context(), p)
	if files, _ := os.ReadDir(p.Dir); len(files) > 0 {
		t.Errorf("the check has left %v", files)
	}

	var log testkit.Buffer
	p.Logger = slog.New(slog.NewTextHandler(&log, nil))
	run(t.Context(), t, p.Config)
	after := Run(t.Context(), p)
	wantLine(t, after, OK, "peer", "ready")
	if found, err := findProcess(p.Dir); runtime.GOOS == "linux" && found.id != os.Getpid() {
		t.Errorf("the peer's process is %d, %v: want this one", found.id, err)
	}
	for _, lines := range []Lines{before, after} {
		wantNoAlarm(t, lines)
		for _, transport := range transports {
			wantLine(t, lines, OK, "orderer", "over "+transport)
			wantLine(t, lines, OK, "inbound", "over "+transport)
		}
	}

	cookie := testkit.Must(os.ReadFile(filepath.Join(p.Dir, homefile.Cookie)))
	if token := strings.Fields(string(cookie))[0]; strings.Contains(fmt.Sprint(after), token) {
		t.Error("the check shows the cookie")
	}

	copied := Peer{Config: node.Config{Genesis: p.Genesis, Key: p.Key, Dir: t.TempDir(), Bootstrap: p.Bootstrap}}
	wantLine(t, Run(t.Context(), copied), Fail, "another node runs with this key")
	if log.HasLine("neighbour down") {
		t.Errorf("the checks have disturbed the peer:\n%s", log.String())
	}
}

func TestChangesUnderARunningPeerAreNamed(t *testing.T) {
	testkit.Slow(t)
	p := newMember(t.Context(), t)
	p.Listen, p.API = onFreePort(), "127.0.0.1:0"
	run(t.Context(), t, p.Config)

	p.API, p.APIPublic = "0.0.0.0:0", true
	wantLine(t, Run(t.Context(), p), Warn, "the peer listens on 127.0.0.1")
}

func TestCertificateForAnotherNameIsNamed(t *testing.T) {
	p := Peer{Config: node.Config{Key: key(1), Bootstrap: []string{"/dns/bob.example/tcp/9701/p2p/" + id(1)}}}
	for name, level := range map[string]Level{"bob.example": OK, "bob.internal": Warn} {
		var lines Lines
		lines.addCertificate(p, access.Inspection{Certificate: &x509.Certificate{DNSNames: []string{name}}}, true)
		wantLine(t, lines, level, "bob.example")
	}
}

func TestLargeCheckNamesTheCause(t *testing.T) {
	web := httptest.NewServer(nil)
	defer web.Close()
	mute := testkit.Must(net.Listen("tcp4", "127.0.0.1:0"))
	defer mute.Close()
	dial := func(addr string) func(*Peer) {
		return func(p *Peer) { p.Bootstrap = []string{addr + "/p2p/" + id(0)} }
	}
	write := func(name string) func(*Peer) {
		return func(p *Peer) { testkit.NoError(t, os.WriteFile(filepath.Join(p.Dir, name), []byte("x\n"), 0o600)) }
	}

	var checking sync.WaitGroup
	defer checking.Wait()
	for _, c := range []struct {
		level Level
		cause string
		spoil func(*Peer)
	}{
		{Fail, "another network", func(p *Peer) { p.Genesis = newGenesis("other") }},
		{Fail, "turned away", func(p *Peer) { p.Key = key(2) }},
		{Fail, "another peer answers (" + id(0), func(p *Peer) { p.Bootstrap = []string{strings.Replace(p.Bootstrap[0], id(0), id(2), 1)} }},
		{Warn, "connection refused", dial(onFreePort()[0])},
		{Fail, "what answers is no peer", dial(tcpAddr(web.Listener))},
		{Fail, "the port is open, but nothing answers", dial(tcpAddr(mute))},
		{Fail, "bootstrap names none", func(p *Peer) { p.Bootstrap = nil }},
		{Fail, "another process has the port", func(p *Peer) { p.Listen = []string{tcpAddr(mute)} }},
		{Warn, "no peer reaches this one", func(p *Peer) { p.Listen, p.Advertise = onFreePort(), []string{tcpAddr(web.Listener)} }},
		{Fail, "start the application", func(p *Peer) { p.AppAddress = "unix://" + filepath.Join(p.Dir, "app") }},
		{Fail, "api_tls_cert", func(p *Peer) { p.APIAccess.CertFile, p.APIAccess.KeyFile = "a.crt", "a.key" }},
		{Fail, "is damaged", write(homefile.Tokens)},
		{Fail, "is the directory of peer", write(homefile.Owner)},
	} {
		p := newMember(t.Context(), t)
		p.API = "127.0.0.1:0"
		c.spoil(&p)
		checking.Go(func() { wantLine(t, Run(t.Context(), p), c.level, c.cause) })
	}
}

func TestClockOfAnotherPeerIsMeasured(t *testing.T) {
	testkit.Slow(t)
	setBack := func(_ wire.PeerID, _ wire.Lane, msg []byte) [][]byte {
		m, _ := wire.DecodeControl(msg)
		if hello, ok := m.(wire.Hello); ok {
			hello.Clock = hello.Clock.Add(-330 * time.Second)
			msg = wire.EncodeControl(hello)
		}
		return [][]byte{msg}
	}
	p := newMember(intercept.With(t.Context(), intercept.Hooks{Outgoing: setBack}), t)
	wantLine(t, Run(t.Context(), p), Fail, "its clock is 5m", "behind")
}

func TestDiskLimits(t *testing.T) {
	var lines Lines
	lines.addSpace("full", 63<<20, 64<<20)
	lines.addSpace("nearly", 500<<20, 64<<20)
	lines.addSync("sluggish", time.Second, nil)
	wantLine(t, lines, Fail, "full", "63 MiB")
	wantLine(t, lines, Warn, "nearly")
	wantLine(t, lines, Warn, "sluggish")
}
