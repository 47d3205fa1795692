package main

import (
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"grapevine/block/sig"
	"grapevine/client"
	"grapevine/cmd/internal/cli"
	"grapevine/cmd/internal/cli/clitest"
	"grapevine/internal/test/testkit"
	"grapevine/testnet/local"
)

var mirrorKills = flag.Int("mirror-kills", 3, "how often the test of the SQLite example kills the example, and how often a peer")

// mirrorKeys include some that Python and Go would split differently, and one that is not UTF-8.
var mirrorKeys = []string{"a", "b", "c", "d", "é", "e\x1cf", "\xff"}

// mirrorTrial is examples/sqlite at a testnet of examples/kvstore.
type mirrorTrial struct {
	t      *testing.T
	net    testnet
	addrs  []string
	client *client.Client
	python string
	dir    string

	mu       sync.Mutex // guards receipts
	receipts []client.Receipt
}

// mirrorState is the content of the database. Its keys are in hexadecimal.
type mirrorState struct {
	Height uint64
	Values map[string]string
	Writes map[string]int
}

func newMirrorTrial(t *testing.T, peers int) *mirrorTrial {
	testkit.Slow(t)
	m := &mirrorTrial{t: t, python: findPython(t), dir: t.TempDir()}
	interpreter(t, "-c", "import sqlite3", m.python)
	t.Setenv("PYTHONDONTWRITEBYTECODE", "1")
	t.Setenv("PYTHONPATH", inCheckout("clients/python"))
	clitest.Write(t, clitest.Read(t, inCheckout("examples/sqlite/mirror.py")), m.dir, "mirror.py")

	m.net = newTestnet(t, peers, "--orderers", fmt.Sprint(peers), "--app", cli.ShellQuoted(kvstore.Path(t))+" {address}")
	for _, p := range testkit.Must(local.Open(m.net.dir)).Peers {
		m.addrs = append(m.addrs, p.API)
	}
	m.client = testkit.Must(client.New(client.Config{Peers: m.addrs, Key: sig.Generate(), Patience: hang}))
	t.Cleanup(m.client.Close)
	return m
}

// start starts the mirror, which prefers the peer with a number. The function kills it.
func (m *mirrorTrial) start(preferred int) (kill func()) {
	addrs := strings.Join(m.addrs[preferred:], ",") + "," + strings.Join(m.addrs[:preferred], ",")
	cmd := exec.CommandContext(m.t.Context(), m.python, "mirror.py", "store.db", "--api", strings.TrimSuffix(addrs, ","))
	cmd.Dir = m.dir
	cmd.Stderr = os.Stderr
	if err := cmd.Start(); err != nil {
		m.t.Fatal(err)
	}

	return func() {
		cmd.Process.Kill()
		cmd.Wait()
		if cmd.ProcessState.Exited() {
			m.t.Fatalf("the mirror has ended by itself: %v", cmd.ProcessState)
		}
	}
}

// read waits until the database has reached a height, and returns its content.
func (m *mirrorTrial) read(height uint64) (state mirrorState) {
	const script = `import json, sqlite3, sys, time
db = sqlite3.connect("store.db", timeout=60)
while db.execute("SELECT height FROM progress").fetchone()[0] < int(sys.argv[1]):
    time.sleep(0.01)
db.execute("BEGIN")
print(json.dumps({
    "height": db.execute("SELECT height FROM progress").fetchone()[0],
    "values": dict(db.execute("SELECT hex(key), value FROM store")),
    "writes": dict(db.execute("SELECT hex(key), writes FROM store")),
}))`
	out := runIn(m.t, m.dir, m.python, "-c", script, fmt.Sprint(height)).Want(m.t, cli.ExitOK).Out
	if err := json.Unmarshal([]byte(out), &state); err != nil {
		m.t.Fatal(err)
	}
	return state
}

// mirrorTo runs the mirror up to a height.
func (m *mirrorTrial) mirrorTo(height uint64) clitest.Result {
	return runIn(m.t, m.dir, m.python, "mirror.py", "store.db", "--api", strings.Join(m.addrs, ","), "--to", fmt.Sprint(height))
}

// submit commits a payload, and returns its height.
func (m *mirrorTrial) submit(payload string) uint64 {
	ctx, cancel := context.WithTimeout(m.t.Context(), hang)
	defer cancel()
	receipt, err := m.client.Submit(ctx, []byte(payload))
	if err != nil {
		m.t.Error(err)
		return 0
	}

	m.mu.Lock()
	defer m.mu.Unlock()
	m.receipts = append(m.receipts, receipt)
	return receipt.Height
}

// load writes to all keys until the function is called. Two of three comparisons fail.
func (m *mirrorTrial) load(seed int) (stop func()) {
	ctx, cancel := context.WithCancel(m.t.Context())
	var writers sync.WaitGroup
	for i, key := range mirrorKeys {
		random := rand.New(rand.NewPCG(uint64(seed), uint64(i)))
		writers.Go(func() {
			m.submit("set\u00a0" + key + " 0")
			m.submit("cas " + key + " never 1")
			for ctx.Err() == nil && !m.t.Failed() {
				m.submit(fmt.Sprintf("cas %s %d %d", key, random.IntN(3), random.IntN(3)))
			}
		})
	}
	return func() {
		cancel()
		writers.Wait()
	}
}

// killUnderLoad starts the mirror, kills the peer that it follows, and kills the mirror once it has switched to another.
// There is no load between these rounds, which keeps the chain short and the restarts quick.
func (m *mirrorTrial) killUnderLoad(round, victim int) {
	killMirror := m.start(victim)
	m.read(m.submit("set round begun"))

	stopLoad := m.load(round)
	defer stopLoad()
	m.net.do(m.t, "kill", fmt.Sprint(victim)).Want(m.t, cli.ExitOK)
	m.read(m.submit("set round switched"))
	killMirror()
}

// expected returns the state at a height by the receipts, and how many transactions have failed up to there. Each key has
// one writer, so its receipts are in the order of the chain.
func (m *mirrorTrial) expected(height uint64) (state mirrorState, failed int) {
	state = mirrorState{height, map[string]string{}, map[string]int{}}
	for _, r := range m.receipts {
		switch {
		case r.Height > height:
		case r.Code != 0:
			failed++
		default:
			words := strings.Fields(string(r.Tx.Payload))
			key := fmt.Sprintf("%X", words[1])
			state.Values[key] = words[len(words)-1]
			state.Writes[key]++
		}
	}
	return state, failed
}

func TestSoakSQLiteExampleEqualsTheApplicationAfterKills(t *testing.T) {
	m := newMirrorTrial(t, 4)
	m.mirrorTo(m.submit("set round none")).Want(t, cli.ExitOK)

	var states []mirrorState
	for round := range *mirrorKills {
		victim := round % len(m.addrs)
		m.killUnderLoad(round, victim)
		states = append(states, m.read(0))
		m.net.do(t, "start", fmt.Sprint(victim), "--timeout", hang.String()).Want(t, cli.ExitOK)
	}

	tip := m.submit("set round last")
	m.mirrorTo(tip).Want(t, cli.ExitOK)
	last := m.read(tip)
	for _, got := range append(states, last) {
		want, _ := m.expected(got.Height)
		if !maps.Equal(got.Values, want.Values) || !maps.Equal(got.Writes, want.Writes) {
			t.Errorf("the database has %v, want %v", got, want)
		}
	}
	for _, key := range mirrorKeys {
		want := testkit.Must(m.client.Query(t.Context(), client.Query{Data: []byte(key)})).Data
		if got := last.Values[fmt.Sprintf("%X", key)]; got != string(want) {
			t.Errorf("%q is %q in the database, and %q in the application", key, got, want)
		}
	}

	_, failed := m.expected(tip)
	t.Logf("%d kills each of the mirror and of a peer; %d blocks, %d transactions, %d failed", len(states), tip, len(m.receipts), failed)
}

func TestLargeSQLiteExampleRunsAsDocumented(t *testing.T) {
	interpreter(t, "--version", "", "sqlite3")
	interpreter(t, "--version", "", "jq")
	m := newMirrorTrial(t, 1)
	other := newClientNetwork(t)
	t.Setenv("GRAPEVINE_API", m.addrs[0])
	t.Setenv("PATH", filepath.Dir(program.Path(t))+":"+os.Getenv("PATH"))

	const page = "examples/sqlite/README.md"
	script := strings.ReplaceAll(other.programIn(t, page, "sh"), "python3", cli.ShellQuoted(m.python))
	out := runIn(t, m.dir, "sh", "-ec", script).Want(t, cli.ExitOK).Out
	if !strings.HasSuffix(out, other.programIn(t, page, "text")) {
		t.Errorf("it printed %s", out)
	}

	m.mirrorTo(m.read(0).Height).Want(t, cli.ExitOK)
	m.addrs = []string{other.api}
	m.mirrorTo(100).Want(t, cli.ExitFailed, "mirrors another chain")
}
