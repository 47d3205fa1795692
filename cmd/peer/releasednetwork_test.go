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
	"grapevine/internal/homefile"
)

// All that release d6b3c6d stores in a network of several orderers opens, and the network continues: see network.md beside the archive.
func TestLargeReleasedNetwork(t *testing.T) {
	dir := t.TempDir()
	unpack(t, filepath.Join(clitest.Releases, "3-d6b3c6d", "network.tar.gz"), dir)
	path := func(name string) string { return filepath.Join(dir, "home-d6b3c6d", name) }
	home := func(i int) string { return path(fmt.Sprint("testnet/peer-", i)) }
	genesis := filepath.Join(home(0), genesisFile)
	wantHeight := func(height uint64, args ...string) {
		t.Helper()
		var v verifyResult
		r := peer(t, append([]string{"ledger", "verify", "-o", "json"}, args...)...).Want(t, cli.ExitOK)
		if err := json.Unmarshal([]byte(r.Out), &v); err != nil || !v.OK || v.Height != height {
			t.Fatalf("verifying %v printed %s, %v: want height %d", args, r.Out, err, height)
		}
	}
	for _, i := range []int{0, 2, 4} { // stopped, killed, and pruned
		wantHeight(109, "--home", home(i))
	}
	wantHeight(6, path("archive"), "--genesis", genesis)
	peer(t, "proof", "verify", path("proof.pem"), "--genesis", genesis).Want(t, cli.ExitOK)
	peer(t, "restore", path("backup"), "--home", path("restored")).Want(t, cli.ExitOK)
	wantHeight(109, "--home", path("restored"))
	wantHeight(109, path("backup"), "--genesis", genesis)
	peer(t, "backup", path("backup"), "--home", home(0)).Want(t, cli.ExitRefused, "has the backup of peer")
	printed(t, peer(t, "backup", path("backup"), "--home", home(4)), "from height 76 up to height 109")
	wantHeight(109, path("backup"))

	var nodes []*runningNode
	var addrs []string
	for i := range 5 {
		id, err := os.ReadFile(filepath.Join(home(i), "peer-id"))
		if err == nil { // these files have the ports of the recording
			err = errors.Join(os.Remove(filepath.Join(home(i), homefile.Neighbours)), os.WriteFile(filepath.Join(home(i), configFile), nil, 0o644))
		}
		if err != nil {
			t.Fatal(err)
		}
		api, settings := loopback(t)
		listen := settings[len(settings)-1]
		if i > 0 {
			settings = append(settings, "--bootstrap", strings.Join(addrs, ","))
		}
		nodes, addrs = append(nodes, &runningNode{home: home(i), api: api}), append(addrs, listen+"/p2p/"+strings.TrimSpace(string(id)))
		nodes[i].launch(t, settings...)
	}
	for _, n := range nodes {
		n.until(t, "the pending transactions are committed", func(ready bool, status string) bool {
			var s struct {
				Height  uint64
				PoolTxs int `json:"pool_txs"`
			}
			return ready && json.Unmarshal([]byte(status), &s) == nil && s.Height > 109 && s.PoolTxs == 0
		})
	}
	at := []string{"--api", nodes[4].api}
	peer(t, append([]string{"chain", "sign", path("change-unsigned.pem"), "--key", path("testnet/administrator.key")}, at...)...).Want(t, cli.ExitOK)
	peer(t, append([]string{"chain", "submit", path("change-signed.pem")}, at...)...).Want(t, cli.ExitOK)
	peer(t, append([]string{"tx", "submit", "continues", "--wait", "--key", path("client.key")}, at...)...).Want(t, cli.ExitOK)
	peer(t, "ledger", "prune", "30", "--api", nodes[1].api).Want(t, cli.ExitOK)
	for _, n := range nodes {
		if code := n.stop(t); code != cli.ExitOK {
			t.Errorf("SIGTERM ended the node with %d:\n%s", code, n.log)
		}
	}
	if log := nodes[1].log.String(); !strings.Contains(log, "deleting old blocks") {
		t.Errorf("the log does not name the deletion:\n%s", log)
	}
	var v verifyResult
	r := peer(t, "ledger", "verify", "--home", home(0), "-o", "json").Want(t, cli.ExitOK)
	if err := json.Unmarshal([]byte(r.Out), &v); err != nil || v.Txs < 124+5+1 {
		t.Errorf("verifying printed %s, %v: want the 124 transactions, the five pending ones, and the change", r.Out, err)
	}
}
