package main

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"grapevine/cmd/internal/cli"
	"grapevine/cmd/internal/cli/clitest"
	"grapevine/genesis"
	"grapevine/testnet/local"
)

// Several orderers use BFT, unless the flags ask for Raft, or for a threshold that only Raft has.
func TestOrderingOfNewNetworks(t *testing.T) {
	for _, c := range []struct {
		flags     string
		ordering  string
		threshold int // in the genesis
		note      bool
	}{
		{"", "bft", 0, false},
		{"--orderer-threshold 3", "bft", 0, false},
		{"--ordering raft", "raft", 0, false},
		{"--ordering raft --orderer-threshold 4", "raft", 4, false},
		{"--orderer-threshold 4", "raft", 4, true},
	} {
		dir := filepath.Join(t.TempDir(), "net")
		r := peer(t, append([]string{"provision", "network", dir}, strings.Fields(c.flags)...)...).Want(t, cli.ExitOK)
		g, err := genesis.Load(filepath.Join(dir, genesisFile))
		if err != nil {
			t.Fatal(err)
		}
		if o := g.Ordering; o.Type != c.ordering || o.Threshold != c.threshold || strings.Contains(r.Err, "implies --ordering raft") != c.note {
			t.Errorf("with %q the type is %s, the threshold is %d, and the warnings are %q", c.flags, o.Type, o.Threshold, r.Err)
		}
	}
}

// The default of a later release does not change the genesis of a provisioned network.
func TestProvisionedRaftNetworkKeepsItsGenesis(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "net")
	first := outputOf[provisionedNetwork](t, "provision", "network", dir, "--ordering", "raft")
	peer(t, "provision", "network", dir, "--ordering", "bft").Want(t, cli.ExitRefused, "has the ordering raft", "peer chain propose --ordering bft")
	if again := outputOf[provisionedNetwork](t, "provision", "network", dir, "-n", "5"); again.GenesisID != first.GenesisID || again.Ordering != "raft" {
		t.Errorf("the network %+v has become %+v", first, again)
	}
}

func TestContradictoryOrderingFlags(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "net")
	for text, args := range map[string][]string{
		"which is 3 of 4 orderers":     {"provision", "network", dir, "--ordering", "bft", "--orderer-threshold", "4"},
		"--ordering without --orderer": {"init", "--home", dir, "--ordering", "bft"},
		"--ordering with --genesis":    {"init", "--home", dir, "--ordering", "raft", "--genesis", "x"},
		"--ordering with one orderer":  {"testnet", "up", "--dir", dir, "--ordering", "raft"},
		"more than block_timeout":      {"init", "--home", dir, "--block-timeout", "2s", "--round-timeout", "1s"},
	} {
		peer(t, args...).Want(t, cli.ExitUsage, text)
	}
}

// A running network switches from Raft to BFT by one change. Proofs, backups and the recovery of orderers work afterwards.
func TestLargeSwitchToBFT(t *testing.T) {
	t.Parallel()
	n, dir := newTestnet(t, 5, "--orderers", "4", "--ordering", "raft"), t.TempDir()
	open, err := local.Open(n.dir)
	if err != nil {
		t.Fatal(err)
	}
	at := func(args ...string) []string { return append(args, "--dir", n.dir) }
	key, file := filepath.Join(n.dir, local.AdministratorKey), filepath.Join(dir, "change.pem")
	n.submitTo(t, 4, "by Raft")
	printed(t, peer(t, at("status", "--peer", "4")...), "needed; Raft")
	printed(t, peer(t, at("chain", "propose", "--ordering", "bft", "--key", key, "--file", file)...), "cannot return to Raft")
	printed(t, peer(t, at("chain", "submit", file, "--timeout", hang.String())...), "the new rules apply")
	printed(t, peer(t, at("chain", "show")...), "ordering                 bft")
	peer(t, at("chain", "propose", "--ordering", "bft")...).Want(t, cli.ExitRefused, "uses BFT already")

	submit := at("tx", "submit", "by BFT", "--wait", "--timeout", hang.String(), "--key", filepath.Join(n.dir, "client.key"))
	id, proofFile := strings.Fields(peer(t, submit...).Want(t, cli.ExitOK).Out)[0], filepath.Join(dir, "proof.pem")
	peer(t, at("tx", "prove", id, "--file", proofFile)...).Want(t, cli.ExitOK)
	peer(t, "proof", "verify", proofFile, "--genesis", filepath.Join(open.Peers[0].Home, genesisFile)).Want(t, cli.ExitOK)

	// A backup has no votes, so the restored orderer is ready only after a block has included its marker.
	backup := filepath.Join(dir, "backup")
	peer(t, "backup", backup, "--home", open.Peers[3].Home).Want(t, cli.ExitOK)
	n.lose(t, 3)
	peer(t, "restore", backup, "--home", open.Peers[3].Home).Want(t, cli.ExitOK)
	n.do(t, "start", "3", "--timeout", hang.String()).Want(t, cli.ExitOK)
	clitest.Eventually(t, func() bool {
		log, err := os.ReadFile(open.Peers[3].Log())
		return err == nil && strings.Contains(string(log), "a block has included its marker")
	}, "the restored orderer does not return")

	n.lose(t, 0, 1)
	r := n.recoverer(t)("--add-orderer", open.Peers[4].ID, "--key", key, "-o", "json").Want(t, cli.ExitOK)
	if got := (recoveryResult{}); json.Unmarshal([]byte(r.Out), &got) != nil || !got.BFT || got.Threshold != 2 || got.Height == 0 {
		t.Errorf("the recovery printed %s", r.Out)
	}
	n.submitTo(t, 3, "by the next orderers")
	n.do(t, "down").Want(t, cli.ExitOK)
	printed(t, peer(t, "ledger", "verify", "--home", open.Peers[3].Home), "votes")
}
