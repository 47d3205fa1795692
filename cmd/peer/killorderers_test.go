package main

import (
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"grapevine/api"
	"grapevine/api/apipb"
	"grapevine/block"
	"grapevine/cmd/internal/cli"
	"grapevine/cmd/internal/cli/clitest"
	"grapevine/genesis"
	"grapevine/testnet/local"
)

// Four orderers among seven processes take transactions. One of them after the other is killed, the leader most often. Some come back
// with their key alone. All acknowledged transactions are committed once, and the ledgers agree. GRAPEVINE_SOAK=N kills N times, and
// reports how long the chain stood still.
func TestSoakKilledOrderers(t *testing.T) {
	t.Parallel()
	kills, _ := strconv.Atoi(os.Getenv("GRAPEVINE_SOAK"))
	kills = max(kills, 3)
	n := newTestnet(t, 7, "--orderers", "4", "--ordering", "raft")
	net, err := local.Open(n.dir)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		for _, p := range net.Peers[:4] {
			if t.Failed() {
				logOrdering(t, p)
			}
		}
	})
	load := program.Command(t, n.args("load", "--rate", "40", "--duration", "24h", "--through", "4,5,6")...)
	loaded := clitest.Start(t, load)
	client := api.Dial(net.Peers[6].API)
	defer client.Close()
	height := func() (h uint64) {
		t.Helper()
		clitest.Eventually(t, func() bool {
			s, err := client.Status(t.Context())
			h = s.GetHeight()
			return err == nil
		}, "peer 6 does not answer")
		return h
	}
	producer := func() int {
		t.Helper()
		b, err := client.Block(t.Context(), &apipb.GetBlockRequest{Height: height(), Txs: api.TxsNone})
		if err != nil {
			t.Fatal(err)
		}
		return slices.IndexFunc(net.Peers, func(p local.Peer) bool { return p.ID == peerIDOf(t, b.Header.Producer) })
	}
	clitest.Eventually(t, func() bool { return height() > 3 }, "the orderers make no blocks")

	var leaders, others []time.Duration
	for i := range kills {
		leader := producer()
		victim := leader
		if i%3 == 2 {
			victim = rand.IntN(4)
		}
		n.do(t, "kill", strconv.Itoa(victim)).Want(t, cli.ExitOK)
		before, killed := height(), time.Now()
		clitest.Eventually(t, func() bool { return height() > before }, "no block follows block %d after peer %d was killed", before, victim)
		if took := time.Since(killed); victim == leader {
			leaders = append(leaders, took)
		} else {
			others = append(others, took)
		}
		if onlyKey := i%4 == 1; onlyKey {
			removeAllButKey(t, net.Peers[victim].Home)
		}
		n.do(t, "start", strconv.Itoa(victim), "--timeout", hang.String()).Want(t, cli.ExitOK)
	}
	for name, all := range map[string][]time.Duration{"leader": leaders, "another orderer": others} {
		if slices.Sort(all); len(all) > 0 {
			t.Logf("%d times the %s was killed; until the next block it took %v (median), %v (99 of 100), %v (longest)",
				len(all), name, all[len(all)/2], all[len(all)*99/100], all[len(all)-1])
		}
	}
	load.Process.Signal(syscall.SIGINT)
	loaded()
	n.do(t, "check", "--acknowledged", "--timeout", hang.String()).Want(t, cli.ExitOK)
}

// peerIDOf returns the peer ID of a public key in hexadecimal digits.
func peerIDOf(t *testing.T, key string) string {
	t.Helper()
	raw, err := block.ParseID(key)
	if err != nil {
		t.Fatal(err)
	}
	return genesis.PeerID(block.PublicKey(raw))
}

// logOrdering prints what an orderer has logged, but for its blocks and neighbours.
func logOrdering(t *testing.T, p local.Peer) {
	t.Helper()
	text, err := os.ReadFile(p.Log())
	if err != nil {
		t.Error(err)
	}
	var lines []string
	for line := range strings.Lines(string(text)) {
		if !strings.Contains(line, "block accepted") && !strings.Contains(line, "neighbour ") && !strings.Contains(line, "cannot connect") {
			lines = append(lines, line)
		}
	}
	t.Logf("%s:\n%s", p.Name(), strings.Join(lines[max(0, len(lines)-25):], ""))
}

// removeAllButKey removes all files of a home but the identity, and what the operator has written.
func removeAllButKey(t *testing.T, home string) {
	t.Helper()
	files, err := os.ReadDir(home)
	if err != nil {
		t.Fatal(err)
	}
	for _, f := range files {
		if !slices.Contains([]string{keyFile, genesisFile, configFile, "peer.log"}, f.Name()) && !strings.HasPrefix(f.Name(), ".") {
			if err := os.RemoveAll(filepath.Join(home, f.Name())); err != nil {
				t.Fatal(err)
			}
		}
	}
}
