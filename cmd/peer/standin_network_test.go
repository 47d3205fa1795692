package main

import (
	"encoding/json"
	"io"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"grapevine/cmd/internal/cli"
	"grapevine/cmd/internal/cli/clitest"
)

// appHashAt waits until the node's application is at a height, and returns its hash.
func (n *runningNode) appHashAt(t *testing.T, height uint64) string {
	t.Helper()
	var s struct {
		App struct {
			Height uint64
			Hash   string
		}
	}
	n.until(t, "the application has executed the chain", func(ready bool, status string) bool {
		return ready && json.Unmarshal([]byte(status), &s) == nil && s.App.Height == height
	})
	return s.App.Hash
}

// A chain of release 0.4.0 replays by the search by halves, also after its administrator has replaced that: see network.md beside the archive.
func TestLargeReleasedChainReplaysItsSkipping(t *testing.T) {
	t.Parallel()
	path := unpackRelease4(t, "abci.tar.gz", "abci-22b5d6b")
	api, settings := loopback(t)
	n := &runningNode{home: path("home"), api: api}
	address, _ := loopback(t)
	replay := func(height uint64, want string) (app io.Closer) {
		t.Helper()
		app = new(standIn).listen(t, address)
		n.launch(t, append(settings, "--alone", "--app", "tcp://"+address)...)
		if hash := n.appHashAt(t, height); hash != want {
			t.Fatalf("the replay to height %d gives the hash %s, want %s", height, hash, want)
		}
		return app
	}
	app := replay(3, "7979b98bda661d37a5a25fad17a526a2a9f70f28089e91c0845f4bd29439ec27")
	printed(t, peer(t, "tx", "get", "37b3ad94435bb0296db41f39fa5e1f942c56e6e8ad5b8d4b7dc6aefe56195907", "--api", api), "4294967295")

	printed(t, peer(t, "chain", "propose", "--set", "skipping=prefix", "--key", path("home-administrator.key"), "--submit", "--api", api), "it is halves now")
	printed(t, peer(t, "chain", "show", "--api", api), "set skipping prefix")
	clitest.Write(t, strings.ReplaceAll("x0 a4 b0 c0 d0 e0 f0 x0", " ", "\n"), path(""), "payloads")
	peer(t, "tx", "submit", "--file", path("payloads"), "--wait", "--key", path("client.key"), "--api", api).Want(t, cli.ExitRefused, "1 of 8")
	hash := n.appHashAt(t, 5)
	stopAll(t, []*runningNode{n})
	app.Close()
	replay(5, hash)
}

func TestLargeApplicationBeginsWithItsGenesis(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	clitest.Write(t, someAppGenesis, dir, "sim.json")
	app := (&standIn{needsState: true}).listen(t, "127.0.0.1:0")
	n := started(t, "--app-genesis", filepath.Join(dir, "sim.json"), "--app", "tcp://"+app.Addr().String())
	printed(t, peer(t, "tx", "submit", "a0", "--wait", "--key", filepath.Join(dir, "key"), "--api", n.api), "block 2, code 0")
	peer(t, "chain", "propose", "--set", "idle_interval=100ms", "--key", n.home+"-administrator.key", "--submit", "--api", n.api).Want(t, cli.ExitOK)
	clitest.Eventually(t, func() bool { return peer(t, "block", "get", "6", "--api", n.api).Code == cli.ExitOK }, "no idle blocks come:\n%s", n.log)

	python := interpreter(t, "-c", "import cryptography", "python3", "/usr/bin/python3")
	peer(t, "ledger", "export", filepath.Join(dir, "archive"), "--api", n.api).Want(t, cli.ExitOK)
	verifier := exec.Command(python, "-B", "../../docs/spec/verifier", "--genesis", filepath.Join(n.home, genesisFile), filepath.Join(dir, "archive", "blocks-000000000001.gva"))
	if out, err := verifier.CombinedOutput(); err != nil {
		t.Errorf("the specification's verifier refuses the chain: %v\n%s", err, out)
	}
}
