package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"grapevine/cmd/internal/cli"
	"grapevine/cmd/internal/cli/clitest"
	"grapevine/internal/files/homefile"
)

// wantHeight checks that peer ledger verify finds no fault, and a height.
func wantHeight(t *testing.T, height uint64, args ...string) {
	t.Helper()
	var v verifyResult
	r := peer(t, append([]string{"ledger", "verify", "-o", "json"}, args...)...).Want(t, cli.ExitOK)
	if err := json.Unmarshal([]byte(r.Out), &v); err != nil || !v.OK || v.Height != height {
		t.Fatalf("verifying %v printed %s, %v: want height %d", args, r.Out, err, height)
	}
}

// launchRecorded starts some of the homes peer-0, peer-1 and so on of a directory, on free ports. If flags is not nil, it returns more flags
// for each.
func launchRecorded(t *testing.T, dir string, flags func() []string, peers ...int) (nodes []*runningNode) {
	t.Helper()
	var addrs []string
	for _, i := range peers {
		home := filepath.Join(dir, fmt.Sprint("peer-", i))
		// These files have the ports of the recording.
		if err := errors.Join(os.RemoveAll(filepath.Join(home, homefile.Neighbours)), os.WriteFile(filepath.Join(home, configFile), nil, 0o644)); err != nil {
			t.Fatal(err)
		}
		api, settings := loopback(t)
		n, listen := &runningNode{home: home, api: api}, settings[len(settings)-1]
		if addrs != nil {
			settings = append(settings, "--bootstrap", strings.Join(addrs, ","))
		}
		if flags != nil {
			settings = append(settings, flags()...)
		}
		nodes, addrs = append(nodes, n), append(addrs, listen+"/p2p/"+recordedID(t, home))
		n.launch(t, settings...)
	}
	return nodes
}

func recordedID(t *testing.T, home string) string {
	t.Helper()
	return strings.TrimSpace(clitest.Read(t, home, homefile.Owner))
}

// awaitEmptyPools waits until all nodes are ready, above a height, and without pending transactions.
func awaitEmptyPools(t *testing.T, nodes []*runningNode, height uint64) {
	t.Helper()
	for _, n := range nodes {
		n.until(t, "the pending transactions are committed", func(ready bool, status string) bool {
			var s struct {
				Height  uint64
				PoolTxs int `json:"pool_txs"`
			}
			return ready && json.Unmarshal([]byte(status), &s) == nil && s.Height > height && s.PoolTxs == 0
		})
	}
}

func stopAll(t *testing.T, nodes []*runningNode) {
	t.Helper()
	for _, n := range nodes {
		if code := n.stop(t); code != cli.ExitOK {
			t.Errorf("SIGTERM ended the node with %d:\n%s", code, n.log)
		}
	}
}

// All that release d6b3c6d stores in a network of several orderers opens, and the network continues: see network.md beside the archive.
func TestLargeReleasedNetwork(t *testing.T) {
	dir := t.TempDir()
	unpack(t, filepath.Join(clitest.Releases, "3-d6b3c6d", "network.tar.gz"), dir)
	path := func(name string) string { return filepath.Join(dir, "home-d6b3c6d", name) }
	home := func(i int) string { return path(fmt.Sprint("testnet/peer-", i)) }
	genesis := filepath.Join(home(0), genesisFile)
	for _, i := range []int{0, 2, 4} { // stopped, killed, and pruned
		wantHeight(t, 109, "--home", home(i))
	}
	wantHeight(t, 6, path("archive"), "--genesis", genesis)
	peer(t, "proof", "verify", path("proof.pem"), "--genesis", genesis).Want(t, cli.ExitOK)
	peer(t, "restore", path("backup"), "--home", path("restored")).Want(t, cli.ExitOK)
	wantHeight(t, 109, "--home", path("restored"))
	wantHeight(t, 109, path("backup"), "--genesis", genesis)
	peer(t, "backup", path("backup"), "--home", home(0)).Want(t, cli.ExitRefused, "has the backup of peer")
	printed(t, peer(t, "backup", path("backup"), "--home", home(4)), "from height 76 up to height 109")
	wantHeight(t, 109, path("backup"))

	nodes := launchRecorded(t, path("testnet"), nil, 0, 1, 2, 3, 4)
	awaitEmptyPools(t, nodes, 109)
	at := []string{"--api", nodes[4].api}
	peer(t, append([]string{"chain", "sign", path("change-unsigned.pem"), "--key", path("testnet/administrator.key")}, at...)...).Want(t, cli.ExitOK)
	peer(t, append([]string{"chain", "submit", path("change-signed.pem")}, at...)...).Want(t, cli.ExitOK)
	peer(t, append([]string{"tx", "submit", "continues", "--wait", "--key", path("client.key")}, at...)...).Want(t, cli.ExitOK)
	peer(t, "ledger", "prune", "30", "--api", nodes[1].api).Want(t, cli.ExitOK)
	stopAll(t, nodes)
	if log := nodes[1].log.String(); !strings.Contains(log, "deleting old blocks") {
		t.Errorf("the log does not name the deletion:\n%s", log)
	}
	var v verifyResult
	r := peer(t, "ledger", "verify", "--home", home(0), "-o", "json").Want(t, cli.ExitOK)
	if err := json.Unmarshal([]byte(r.Out), &v); err != nil || v.Txs < 124+5+1 {
		t.Errorf("verifying printed %s, %v: want the 124 transactions, the five pending ones, and the change", r.Out, err)
	}
}
