package main

import (
	"bytes"
	"context"
	"flag"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"grapevine/block"
	"grapevine/block/sig"
	"grapevine/cmd/internal/cli"
	"grapevine/cmd/internal/cli/clitest"
	"grapevine/internal/test/probeflood"
	"grapevine/internal/test/testkit"
	"grapevine/testnet/local"
)

var earlierPeer = flag.String("earlier-peer", "", "the peer `program` of the last release, beside which an orderer with an agent has to work")

// agentNetwork is a testnet of four orderers whose keys are in agents.
type agentNetwork struct {
	testnet
	peers  []local.Peer
	agents []*keyAgent
	keys   []sig.Key
}

func newAgentNetwork(t *testing.T) agentNetwork {
	t.Helper()
	n := agentNetwork{testnet: newTestnet(t, 4, "--orderers", "4")}
	n.prints(t, "down")
	n.peers = testkit.Must(local.Open(n.dir)).Peers
	for _, p := range n.peers {
		n.keys = append(n.keys, testkit.Must(sig.LoadKey(filepath.Join(p.Home, keyFile))))
		n.agents = append(n.agents, moveKeyIntoAgent(t, p.Home))
	}
	n.prints(t, "up --timeout="+hang.String())
	return n
}

// startLoad submits transactions. The function that it returns ends that, and checks that none was lost or doubled.
func (n testnet) startLoad(t *testing.T) (endAndCheck func()) {
	t.Helper()
	load := program.Command(t, n.args("load", "--rate", "50", "--duration", "1h")...)
	testkit.NoError(t, load.Start())
	n.awaitBlocks(t, 0, 5)

	return func() {
		t.Helper()
		testkit.NoError(t, load.Process.Signal(os.Interrupt))
		load.Wait()
		n.prints(t, "check --acknowledged --timeout="+hang.String(), "exactly once:  yes")
	}
}

// awaitBlocks waits until a peer has a number of further blocks.
func (n testnet) awaitBlocks(t *testing.T, at int, blocks uint64) {
	t.Helper()
	height := n.statusOf(t, at).Height
	clitest.Eventually(t, func() bool { return n.statusOf(t, at).Height >= height+blocks }, "the chain has not grown from height %d", height)
}

// checkNoSecret checks that no file in a directory has a key's secret, as bytes or in hexadecimal digits.
func checkNoSecret(t *testing.T, dir string, key sig.Key) {
	t.Helper()
	seed := key.Seed()
	testkit.NoError(t, filepath.WalkDir(dir, func(path string, entry fs.DirEntry, err error) error {
		if err != nil || !entry.Type().IsRegular() {
			return err
		}
		content, err := os.ReadFile(path)
		if bytes.Contains(content, seed[:]) || bytes.Contains(content, fmt.Appendf(nil, "%x", seed)) {
			t.Errorf("%s has the secret", path)
		}
		return err
	}))
}

func TestLargeOrderersWithKeysInAgentsOutlastTheirFailures(t *testing.T) {
	n := newAgentNetwork(t)
	endAndCheck := n.startLoad(t)

	type failure struct {
		cause string // in the peer's log
		do    func(*keyAgent)
	}
	failures := []failure{
		{"i/o timeout", func(a *keyAgent) { testkit.NoError(t, a.process.Process.Signal(syscall.SIGSTOP)) }},
		{"no ssh-agent answers", func(a *keyAgent) { testkit.NoError(t, a.process.Process.Kill()) }},
		{"failed to sign", func(a *keyAgent) { clitest.Run(t, a.command(t, "ssh-add", "-D")).Want(t, 0) }},
	}
	if *softHSM != "" {
		failures = append(failures, failure{"failed to sign", func(a *keyAgent) { a.killHSMHelper(t) }})
	}
	for _, f := range failures {
		leader := n.leader(t)
		f.do(n.agents[leader])
		clitest.Eventually(t, func() bool { return n.overview(t).Peers[leader].State == "down" }, "the peer outlives its agent")
		n.prints(t, fmt.Sprintf("logs %d --tail 1 --events", leader), "the key's agent does not sign", f.cause)
		n.awaitBlocks(t, n.leader(t, leader), 5)

		n.agents[leader].process.Process.Kill()
		n.agents[leader].start(t)
		n.prints(t, fmt.Sprint("start ", leader, " --timeout=", hang))
	}
	endAndCheck()

	backup := filepath.Join(t.TempDir(), "backup")
	peer(t, "backup", backup, "--home", n.peers[0].Home).Want(t, cli.ExitOK)
	n.prints(t, "down")
	checkNoSecret(t, backup, n.keys[0])
	for i, p := range n.peers {
		checkNoSecret(t, p.Home, n.keys[i])
	}
}

// Every quorum has one of the two slow signers. If each vote of the leader waited for one signature of the flood, it would be replaced.
func TestLargeLeaderOutlastsSlowSignersAndAFloodOfRequests(t *testing.T) {
	n := newAgentNetwork(t)
	endAndCheck := n.startLoad(t)
	leader := n.leader(t)
	changesBefore := n.roundChanges(t)

	const slowHSM = 120 * time.Millisecond
	n.agents[leader].slowDown(t, slowHSM)
	n.agents[(leader+1)%4].slowDown(t, slowHSM)
	n.awaitBlocks(t, leader, 5)

	ctx, endFlood := context.WithCancel(t.Context())
	defer endFlood()
	var flood sync.WaitGroup
	var replies atomic.Int64
	status := n.statusOf(t, leader)
	address := status.Addrs[slices.IndexFunc(status.Addrs, func(a string) bool { return strings.Contains(a, "/quic-v1/") })]
	for range 4 {
		flood.Go(func() {
			for ctx.Err() == nil {
				probeflood.Send(ctx, testkit.Must(block.ParseID(status.GenesisId)), address, &replies)
			}
		})
	}
	clitest.Eventually(t, func() bool { return replies.Load() >= 10 }, "the flood gets no signatures")
	n.awaitBlocks(t, leader, 10)
	endFlood()
	flood.Wait()

	// CPU contention also causes round changes, so only scripts/soak.sh enforces this. A bound must be positive: 0.5 allows none.
	testkit.AtMostInRealTime(t, "changes of the leader", n.roundChanges(t)-changesBefore, 0.5)
	endAndCheck()
}

var roundChangesLine = regexp.MustCompile(`(?m)^grapevine_orderer_round_changes_total.* (\d+)$`)

// roundChanges returns the sum of the changes of the leader that the orderers have counted.
func (n agentNetwork) roundChanges(t *testing.T) (sum float64) {
	t.Helper()
	for _, p := range n.peers {
		res := testkit.Must(http.Get("http://" + p.API + "/metrics"))
		metrics := string(testkit.Must(io.ReadAll(res.Body)))
		res.Body.Close()
		for _, match := range roundChangesLine.FindAllStringSubmatch(metrics, -1) {
			sum += testkit.Must(strconv.ParseFloat(match[1], 64))
		}
	}
	return sum
}

// With one old orderer stopped, every block needs the votes of the one with the agent. It also has to lead.
func TestSoakOrdererWithAnAgentWorksBesideTheLastRelease(t *testing.T) {
	if *earlierPeer == "" {
		t.Skip("scripts/soak.sh --keys builds the last release")
	}
	dir := t.TempDir()
	n, binary := testnet{filepath.Join(dir, "net")}, filepath.Join(dir, "peer")
	t.Cleanup(func() { local.Down(n.dir, 0) })
	install := func(from string) {
		testkit.NoError(t, os.WriteFile(binary+".new", testkit.Must(os.ReadFile(from)), 0o700))
		testkit.NoError(t, os.Rename(binary+".new", binary))
	}
	install(*earlierPeer)
	clitest.Run(t, tool(t, binary, n.args("up", "-n", "4", "--orderers", "4", "--timeout", hang.String())...)).Want(t, cli.ExitOK)
	endAndCheck := n.startLoad(t)

	n.prints(t, "stop 0")
	moveKeyIntoAgent(t, testkit.Must(local.Open(n.dir)).Peers[0].Home)
	install(program.Path(t))
	n.prints(t, "start 0 --timeout="+hang.String())
	install(*earlierPeer)
	if n.statusOf(t, 0).Software == n.statusOf(t, 1).Software {
		t.Fatal("all peers run the same release")
	}

	for hasLed := false; !hasLed; {
		stopped := max(1, n.leader(t))
		n.prints(t, fmt.Sprint("stop ", stopped))
		n.awaitBlocks(t, 0, 20)
		hasLed = n.leader(t, stopped) == 0
		n.prints(t, fmt.Sprint("start ", stopped, " --timeout=", hang))
	}
	endAndCheck()
}
