package main

import (
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"grapevine/cmd/internal/cli"
	"grapevine/cmd/internal/cli/clitest"
	"grapevine/testnet/local"
)

// lose kills a testnet's peers, and deletes their homes.
func (n testnet) lose(t *testing.T, peers ...int) {
	t.Helper()
	open, err := local.Open(n.dir)
	if err != nil {
		t.Fatal(err)
	}
	for _, i := range peers {
		n.do(t, "kill", strconv.Itoa(i)).Want(t, cli.ExitOK)
		if err := os.Rename(open.Peers[i].Home, filepath.Join(t.TempDir(), "lost")); err != nil {
			t.Fatal(err)
		}
	}
}

// recoverer returns a function that runs peer chain recover for a testnet.
func (n testnet) recoverer(t *testing.T) func(args ...string) clitest.Result {
	return func(args ...string) clitest.Result {
		t.Helper()
		return peer(t, append([]string{"chain", "recover", "--dir", n.dir, "--timeout", hang.String()}, args...)...)
	}
}

func (n testnet) submitTo(t *testing.T, i int, payload string) {
	t.Helper()
	peer(t, "tx", "submit", payload, "--wait", "--timeout", hang.String(), "--dir", n.dir, "--peer", strconv.Itoa(i), "--key", filepath.Join(n.dir, "client.key")).Want(t, cli.ExitOK)
}

// Two of four orderers are lost with their homes. One command replaces them, and shows before what it will do.
func TestLargeRecoverOrderers(t *testing.T) {
	t.Parallel()
	n := newTestnet(t, 5, "--orderers", "4", "--ordering", "raft")
	open, err := local.Open(n.dir)
	if err != nil {
		t.Fatal(err)
	}
	n.submitTo(t, 4, "by four")
	run := n.recoverer(t)
	run().Want(t, cli.ExitRefused, "4 of 4 orderers answer", "peer chain propose")
	n.lose(t, 0, 1)
	add := []string{"--add-orderer", open.Peers[4].ID}
	r := run(add...).Want(t, cli.ExitOK)
	for _, words := range []string{"lost           12D3KooW", open.Peers[0].ID, open.Peers[1].ID, "2 of them form a quorum", "will stop", "--key FILE"} {
		if !strings.Contains(r.Out, words) {
			t.Errorf("without a key, the command does not print %q:\n%s", words, r.Out)
		}
	}
	key := filepath.Join(n.dir, local.AdministratorKey)
	r = run(append(add, "--key", key)...).Want(t, cli.ExitOK)
	if !strings.Contains(r.Out, "the next orderers begin at height") {
		t.Errorf("the command printed %s", r.Out)
	}
	n.submitTo(t, 3, "by the next orderers")
	run("--key", key).Want(t, cli.ExitRefused, "3 of 3 orderers answer")
	for _, i := range []int{2, 4} {
		peer(t, "ledger", "verify", "--api", open.Peers[i].API).Want(t, cli.ExitOK)
	}
	n.do(t, "down").Want(t, cli.ExitOK)
	for _, p := range open.Peers[2:] {
		peer(t, "ledger", "verify", "--home", p.Home).Want(t, cli.ExitOK)
	}
}

// The only orderer is lost with its key. Two of three administrators replace it, with a file that they pass on.
func TestLargeSeveralAdministratorsRecoverTheOrderer(t *testing.T) {
	t.Parallel()
	n := newTestnet(t, 3)
	open, err := local.Open(n.dir)
	if err != nil {
		t.Fatal(err)
	}
	keys := []string{filepath.Join(n.dir, local.AdministratorKey), filepath.Join(t.TempDir(), "bob.key"), filepath.Join(t.TempDir(), "carol.key")}
	propose := []string{"chain", "propose", "--set", "administrator_threshold=2", "--submit", "--dir", n.dir}
	for _, path := range keys[1:] {
		newAdministrator(t, path)
		propose = append(propose, "--add-administrator", path)
	}
	peer(t, propose...).Want(t, cli.ExitOK)
	n.submitTo(t, 2, "by the first orderer")
	n.lose(t, 0)

	run, file := n.recoverer(t), filepath.Join(t.TempDir(), "recovery.json")
	add := []string{"--file", file, "--add-orderer", open.Peers[1].ID}
	run(add...).Want(t, cli.ExitRefused, "--destroyed "+open.Peers[0].ID)
	run(append(add, "--destroyed", open.Peers[0].ID, "--key", keys[0])...).Want(t, cli.ExitOK)
	step := func(key, words string) {
		t.Helper()
		if r := run("--file", file, "--key", key).Want(t, cli.ExitOK); !strings.Contains(r.Out, words) {
			t.Errorf("the command does not print %q:\n%s", words, r.Out)
		}
	}
	step(keys[0], "the request that the remaining orderers stop")
	step(keys[2], "the seal of the block")
	step(keys[1], "the next orderers begin at height 4")
	step(keys[1], "the next orderers begin at height 4") // repeated
	n.submitTo(t, 2, "by the second orderer")
	run("--add-orderer", open.Peers[2].ID, "--destroyed", open.Peers[1].ID, "--key", keys[0]).Want(t, cli.ExitRefused, "this orderer answers")
	peer(t, "ledger", "verify", "--api", open.Peers[2].API).Want(t, cli.ExitOK)
}

func TestTrustedBlock(t *testing.T) {
	id := strings.Repeat("ab", 32)
	if got, err := parseTrust("12:" + id); err != nil || got.Height != 12 || got.ID.String() != id {
		t.Errorf("the trusted block is %+v: %v", got, err)
	}
	for _, text := range []string{"12", "0:" + id, id, "12:" + id[2:], "-1:" + id} {
		if _, err := parseTrust(text); cli.ExitCode(err) != cli.ExitUsage {
			t.Errorf("--trust %s has the error %v", text, err)
		}
	}
}
