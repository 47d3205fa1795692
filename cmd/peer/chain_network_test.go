package main

import (
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"grapevine/cmd/internal/cli"
	"grapevine/cmd/internal/cli/clitest"
	"grapevine/internal/test/testkit"
	"grapevine/testnet/local"
)

// neighbours waits until a node has this many neighbours.
func (n *runningNode) neighbours(t *testing.T, want string) {
	t.Helper()
	n.until(t, "it has "+want+" neighbours", func(_ bool, status string) bool { return strings.Contains(status, `"neighbours":`+want+`,`) })
}

// A permissioned network of two admits a third peer, which the genesis does not list, gets another limit, and removes a member. No
// process is restarted.
func TestLargeRulesOfARunningNetwork(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	at := func(name string) string { return filepath.Join(dir, name) }
	bobID := newKey(t, at("bob"))
	api, settings := loopback(t)
	alice := &runningNode{home: at("alice"), api: api}
	a := inited(t, append([]string{"--home", alice.home, "--admit", bobID}, settings...)...)
	alice.launch(t)
	listen, genesis := settings[len(settings)-1]+"/p2p/"+a.PeerID, filepath.Join(alice.home, genesisFile)
	bob := joined(t, at("bob"), genesis, listen)
	bob.neighbours(t, "1")

	propose := func(args ...string) {
		t.Helper()
		peer(t, append([]string{"chain", "propose", "--key", a.AdministratorKey, "--submit", "--api", bob.api}, args...)...).Want(t, cli.ExitOK)
	}
	submit := func(n *runningNode, payload string) clitest.Result {
		t.Helper()
		return peer(t, "tx", "submit", payload, "--wait", "--api", n.api, "--key", at("client.key"))
	}
	carol := joined(t, at("carol"), genesis, listen)
	carol.until(t, "it answers", func(bool, string) bool { return true })
	propose("--admit", carol.id(t))
	carol.neighbours(t, "2")
	awaitAgreement(t, alice, bob, carol) // carol learns of her admission from its block
	submit(carol, "from carol").Want(t, cli.ExitOK)

	large := strings.Repeat("x", 2000)
	submit(carol, large).Want(t, cli.ExitOK)
	propose("--set", "max_tx_bytes=1KiB")
	carol.until(t, "the limit holds", func(_ bool, status string) bool { return strings.Contains(status, `"max_tx_bytes":1024`) })
	submit(carol, large).Want(t, cli.ExitRefused, "at most")

	propose("--remove", bobID)
	bob.neighbours(t, "0")
	carol.neighbours(t, "1")
	submit(carol, "without bob").Want(t, cli.ExitOK)
	for _, n := range []*runningNode{alice, carol} {
		if r := peer(t, "ledger", "verify", "--api", n.api).Want(t, cli.ExitOK); !strings.Contains(r.Out, "height        6") {
			t.Errorf("verifying the running node printed %s", r.Out)
		}
		n.stop(t)
		peer(t, "ledger", "verify", "--home", n.home).Want(t, cli.ExitOK)
	}
}

// In a testnet the administrator's key is at hand. Another peer takes the orderer's work over, and the former orderer goes on as a
// peer.
func TestLargeAnotherOrderer(t *testing.T) {
	t.Parallel()
	n := newTestnet(t, 3)
	open, err := local.Open(n.dir)
	if err != nil {
		t.Fatal(err)
	}
	at := func(peer int, args ...string) []string {
		return append(args, "--dir", n.dir, "--peer", strconv.Itoa(peer))
	}
	ids := []string{open.Peers[0].ID, open.Peers[1].ID, open.Peers[2].ID}

	peer(t, at(2, "chain", "propose", "--exclude", ids[2], "--add-orderer", ids[1], "--remove-orderer", ids[0], "--submit")...).Want(t, cli.ExitOK)
	clitest.Eventually(t, func() bool {
		return strings.Contains(peer(t, at(2, "status", "-o", "json")...).Out, `"neighbours":0,`)
	}, "the excluded peer is still connected")
	peer(t, at(0, "tx", "submit", "goes on", "--wait", "--timeout", hang.String(), "--key", filepath.Join(n.dir, "client.key"))...).Want(t, cli.ExitOK)
	if r := peer(t, at(0, "block", "get", "tip")...).Want(t, cli.ExitOK); !strings.Contains(r.Out, ids[1]) {
		t.Errorf("the last block is not by the new orderer %s: %s", ids[1], r.Out)
	}
	if r := peer(t, at(2, "status", "-o", "json")...).Want(t, cli.ExitOK); !strings.Contains(r.Out, `"height":1,`) {
		t.Errorf("the excluded peer has the status %s", r.Out)
	}
	n.do(t, "kill", "1").Want(t, cli.ExitOK)
	n.do(t, "start", "1", "--timeout", hang.String()).Want(t, cli.ExitOK)
	peer(t, at(1, "tx", "submit", "and on", "--wait", "--timeout", hang.String(), "--key", filepath.Join(n.dir, "client.key"))...).Want(t, cli.ExitOK)
	n.do(t, "down").Want(t, cli.ExitOK)
	for _, p := range open.Peers {
		peer(t, "ledger", "verify", "--home", p.Home).Want(t, cli.ExitOK)
	}
	n.do(t, "down", "--remove").Want(t, cli.ExitOK)
	if _, err := os.Stat(n.dir); err == nil {
		t.Error("the testnet's directory is still there")
	}
}

// In a testnet four of five peers become orderers. Each leader is killed, and the others go on. No process is started for the change.
func TestLargeSeveralOrderers(t *testing.T) {
	t.Parallel()
	n := newTestnet(t, 5)
	open, err := local.Open(n.dir)
	if err != nil {
		t.Fatal(err)
	}
	at := func(peer int, args ...string) []string {
		return append(args, "--dir", n.dir, "--peer", strconv.Itoa(peer))
	}
	submit := func(payload string) {
		t.Helper()
		peer(t, at(4, "tx", "submit", payload, "--wait", "--timeout", hang.String(), "--key", filepath.Join(n.dir, "client.key"))...).Want(t, cli.ExitOK)
	}
	submit("by one")
	peer(t, at(4, "chain", "propose", "--add-orderer", open.Peers[1].ID+","+open.Peers[2].ID+","+open.Peers[3].ID, "--submit")...).Want(t, cli.ExitOK)
	if r := peer(t, at(4, "chain", "show")...).Want(t, cli.ExitOK); !strings.Contains(r.Out, "orderer_threshold        3") || !strings.Contains(r.Out, "ordering                 bft") {
		t.Errorf("chain show printed %s", r.Out)
	}
	submit("by four")
	for range 3 {
		tip := peer(t, at(4, "block", "get", "tip")...).Want(t, cli.ExitOK).Out
		leader := slices.IndexFunc(open.Peers, func(p local.Peer) bool { return strings.Contains(tip, p.ID) })
		n.do(t, "kill", strconv.Itoa(leader)).Want(t, cli.ExitOK)
		submit("without the leader")
		n.do(t, "start", strconv.Itoa(leader), "--timeout", hang.String()).Want(t, cli.ExitOK)
		submit("with all")
	}
	n.do(t, "down").Want(t, cli.ExitOK)
	for _, p := range open.Peers {
		peer(t, "ledger", "verify", "--home", p.Home).Want(t, cli.ExitOK)
	}
}

// Three operators make a network with three orderers, as docs/network.md describes.
func TestNewNetworkWithSeveralOrderers(t *testing.T) {
	testkit.Slow(t)
	dir := t.TempDir()
	at := func(name string) string { return filepath.Join(dir, name) }
	others := newKey(t, at("bob")) + "," + newKey(t, at("carol"))
	api, settings := loopback(t)
	alice := &runningNode{home: at("alice"), api: api}
	a := inited(t, append([]string{"--home", alice.home, "--orderer", others}, settings...)...)
	alice.launch(t)
	listen, genesis := settings[len(settings)-1]+"/p2p/"+a.PeerID, filepath.Join(alice.home, genesisFile)
	bob, carol := joined(t, at("bob"), genesis, listen), joined(t, at("carol"), genesis, listen)
	carol.neighbours(t, "2")
	peer(t, "tx", "submit", "the first", "--wait", "--timeout", hang.String(), "--api", carol.api, "--key", at("client.key")).Want(t, cli.ExitOK)
	for _, n := range []*runningNode{alice, bob, carol} {
		n.stop(t)
	}

	for _, c := range []struct {
		args []string
		want string // a part of the error
	}{
		{[]string{"--orderer", others, "--fixed-rules"}, "--orderer with --fixed-rules"},
		{[]string{"--orderer-threshold", "2"}, "--orderer-threshold without --orderer"},
		{[]string{"--orderer", others, "--orderer-threshold", "1"}, "ordering.threshold is 1: want 2 to 3"},
		{[]string{"--orderer", "bob"}, "bob"},
		{[]string{"--orderer", others, "--genesis", genesis}, "--orderer"},
	} {
		peer(t, append([]string{"init", "--home", at("dave")}, c.args...)...).Want(t, cli.ExitUsage, c.want)
	}
}
