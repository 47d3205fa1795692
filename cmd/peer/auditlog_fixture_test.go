package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/spf13/pflag"

	"grapevine/api"
	"grapevine/block"
	"grapevine/block/sig"
	"grapevine/cmd/internal/cli/clitest"
	"grapevine/genesis"
	"grapevine/internal/test/simlinks"
	"grapevine/internal/test/testkit"
	"grapevine/ledger"
	"grapevine/mempool"
	"grapevine/node"
)

// readerState is how a log's reader behaves.
type readerState int32

const (
	readerPrompt readerState = iota
	readerSlow
	readerHung
	readerGone
	readerStates
)

// changingReader is a log's reader whose state a test sets.
type changingReader struct {
	testkit.Buffer
	state atomic.Int32
}

func (r *changingReader) set(s readerState)     { r.state.Store(int32(s)) }
func (r *changingReader) is(s readerState) bool { return r.state.Load() == int32(s) }

func (r *changingReader) Write(text []byte) (int, error) {
	for r.is(readerHung) {
		time.Sleep(100 * time.Millisecond)
	}
	if r.is(readerSlow) {
		time.Sleep(300 * time.Millisecond)
	}
	if r.is(readerGone) {
		return 0, errors.New("broken pipe")
	}
	return r.Buffer.Write(text)
}

// jsonLine has the fields of log lines that the tests read.
type jsonLine struct {
	Msg, Remote, Outcome string
	Lines                int
	AuditLines           int `json:"audit_lines"`
}

func (r *changingReader) lines() (lines []jsonLine) {
	for text := range strings.Lines(r.String()) {
		var line jsonLine
		if err := json.Unmarshal([]byte(text), &line); err != nil {
			panic(fmt.Sprint(err, ": ", text))
		}
		lines = append(lines, line)
	}
	return lines
}

// lostByMetric returns the value of grapevine_log_lines_lost_total for a kind.
func lostByMetric(l *lossyLog, kind string) int {
	for _, m := range testkit.Must(l.metrics().Gather())[0].Metric {
		if m.Label[0].GetValue() == kind {
			return int(m.Counter.GetValue())
		}
	}
	panic("no metric for " + kind)
}

// numberedListener gives its n-th connection the remote port n, so that a line of the log names its request.
type numberedListener struct {
	*api.Memory
	accepted int
}

type numberedConn struct {
	net.Conn
	number int
}

func (l *numberedListener) Accept() (net.Conn, error) {
	conn, err := l.Memory.Accept()
	if err != nil {
		return nil, err
	}
	l.accepted++
	return numberedConn{conn, l.accepted}, nil
}

func (c numberedConn) RemoteAddr() net.Addr { return remoteOf(c.number) }

func remoteOf(number int) net.Addr { return &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: number} }

// auditedNetwork has two BFT orderers in a synctest bubble. The first has the log of peer start, and an API.
type auditedNetwork struct {
	t        *testing.T
	reader   *changingReader
	log      *lossyLog
	started  *startedNode
	keys     []sig.Key
	nodes    []*node.Node
	client   *http.Client
	requests int          // so far
	heard    atomic.Value // the name of the last event at the second node
	stop     func()
}

func newAuditedNetwork(t *testing.T) *auditedNetwork {
	w := &auditedNetwork{t: t, reader: &changingReader{}, keys: []sig.Key{sig.NewKey([32]byte{1}), sig.NewKey([32]byte{2})}}
	w.log = newLossyLog(w.reader, "json")
	w.started = &startedNode{settings: defaultSettings(), flags: new(pflag.FlagSet), level: new(slog.LevelVar)}
	g := testkit.Must(genesis.New(genesis.Genesis{
		ChainID: "test", Admission: genesis.Admission{Type: "open"},
		Administrators: genesis.Administrators{Keys: []string{genesis.PeerID(sig.NewKey([32]byte{3}).Public())}, Threshold: 1},
		Ordering:       genesis.Ordering{Type: "bft", Orderers: genesis.NewPeerList(genesis.PeerID(w.keys[0].Public()), genesis.PeerID(w.keys[1].Public()))},
	}))

	links := simlinks.New(func(int, int) time.Duration { return 10 * time.Millisecond }, func(_, _ net.Addr, _ int) bool { return false })
	for i, key := range w.keys {
		cfg := node.Config{Genesis: g, Key: key, Dir: t.TempDir(), NewChain: true}
		links.Attach(&cfg, i, simlinks.UsualRate, simlinks.UsualRate)
		if i == 0 {
			cfg.Logger = w.log.logger(w.started.level)
			w.started.cfg = cfg
		} else {
			cfg.Bootstrap = w.nodes[0].Addrs()
			cfg.OnEvent = func(e node.Event) { w.heard.Store(e.Name) }
		}
		w.nodes = append(w.nodes, testkit.Must(node.New(cfg)))
	}
	w.started.setGossip = w.nodes[0].SetGossip

	synctest.Wait()
	var processes []*simlinks.Process
	for _, run := range []func(context.Context) error{w.serveAPI(g), w.nodes[0].Run, w.nodes[1].Run} {
		processes = append(processes, simlinks.Start(t.Context(), run))
	}
	w.stop = func() {
		w.reader.set(readerPrompt)
		for _, p := range processes {
			testkit.NoError(t, p.Stop())
		}
		links.Close()
		w.log.flushAll()
	}
	testkit.Wait(t, "both nodes are ready", func() bool { return w.nodes[0].Ready() == nil && w.nodes[1].Ready() == nil })
	w.commit()
	return w
}

// serveAPI returns the Run of an API for the first node's operations. A node's own API needs a socket, which a bubble does not allow.
func (w *auditedNetwork) serveAPI(g *genesis.Genesis) func(context.Context) error {
	unused := testkit.Must(ledger.Open(ledger.Config{Genesis: g}))
	pool := testkit.Must(mempool.Open(mempool.Config{Limits: g.BlockLimits(), Committed: unused.HasTx}))
	listener, n := &numberedListener{Memory: api.NewMemory()}, w.nodes[0]
	w.client = &http.Client{Transport: &http.Transport{DialContext: listener.DialContext, DisableKeepAlives: true}}
	server := testkit.Must(api.Listen(api.Config{
		Listener: listener, Logger: w.started.cfg.Logger, Genesis: g, Ledger: unused, Pool: pool,
		Submit: n.Submit, StepDown: n.StepDown, Tell: n.Broadcast,
		SetTags: func(set map[string]string, remove []string) (map[string]string, error) {
			return nil, n.SetTags(set, remove...)
		},
	}))
	return func(ctx context.Context) error { return errors.Join(server.Run(ctx), pool.Close(), unused.Close()) }
}

// call makes a request, and hangs up after a time. It reports whether it has got an answer.
func (w *auditedNetwork) call(host, method, body string, patience time.Duration) (isAnswered bool) {
	w.requests++
	ctx, cancel := context.WithTimeout(w.t.Context(), patience)
	defer cancel()
	request := testkit.Must(http.NewRequestWithContext(ctx, http.MethodPost, "http://"+host+"/grapevine.v1.Node/"+method, strings.NewReader(body)))
	request.Header.Set("Content-Type", "application/json")

	answer, err := w.client.Do(request)
	if err != nil {
		return false
	}
	io.Copy(io.Discard, answer.Body)
	answer.Body.Close()
	return true
}

// commit adds a block, and returns its producer, which is the leader.
func (w *auditedNetwork) commit() block.PublicKey {
	n := w.nodes[0]
	height := n.Tip().Height + 1
	tx := n.NewTx(w.keys[0], fmt.Append(nil, height))
	testkit.NoError(w.t, testkit.Must(n.Submit(w.t.Context(), []*block.Tx{tx}))[0].Err)
	testkit.Wait(w.t, "both nodes have the block", func() bool { return min(n.Tip().Height, w.nodes[1].Tip().Height) >= height })
	return testkit.Must(n.Block(height)).Producer
}

func (w *auditedNetwork) reloadLevel(level string) {
	clitest.Write(w.t, fmt.Sprintf("log_level = %q\n", level), filepath.Join(w.started.cfg.Dir, configFile))
	w.started.reload()
}
