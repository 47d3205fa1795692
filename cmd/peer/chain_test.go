package main

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"grapevine/cmd/internal/cli"
	"grapevine/cmd/internal/cli/clitest"
	"grapevine/internal/test/testkit"
)

// changed returns the result that a command has printed as JSON.
func changed(t *testing.T, r clitest.Result) changeResult {
	t.Helper()
	var c changeResult
	if err := json.Unmarshal([]byte(r.Want(t, cli.ExitOK).Out), &c); err != nil {
		t.Fatalf("%q printed %q: %v", r.Args, r.Out, err)
	}
	return c
}

// newKeyFile makes the key of an administrator, and returns its ID.
func newAdministrator(t *testing.T, path string) string {
	t.Helper()
	var k keyResult
	r := peer(t, "key", "new", "--file", path, "-o", "json").Want(t, cli.ExitOK)
	if err := json.Unmarshal([]byte(r.Out), &k); err != nil || k.File != path {
		t.Fatalf("key new printed %q, %v", r.Out, err)
	}
	return k.PeerID
}

// The administrator whose key peer init has created changes the rules by one command.
func TestOneAdministrator(t *testing.T) {
	testkit.Slow(t)
	n := started(t)
	key := n.home + "-administrator.key"
	propose := func(args ...string) clitest.Result {
		t.Helper()
		return peer(t, append([]string{"chain", "propose", "--api", n.api, "--key", key, "--submit"}, args...)...)
	}
	member := newKey(t, filepath.Join(t.TempDir(), "bob"))

	c := changed(t, propose("--set", "max_tx_bytes=1KiB,max-block-txs=7", "-o", "json"))
	if c.Height != 1 || c.From != 2 || c.Required != 1 || len(c.Signers) != 1 || len(c.Steps) != 2 || c.Steps[0] != (changeStep{"set max_tx_bytes", "1024"}) {
		t.Errorf("the change is %+v", c)
	}
	c = changed(t, peer(t, "chain", "propose", "--api", n.api, "--admit", member, "--file", filepath.Join(t.TempDir(), "change.pem"), "--key", key, "-o", "json"))
	if len(c.Notes) != 1 || !strings.Contains(c.Notes[0], "every peer may connect") {
		t.Errorf("the notes in JSON are %q", c.Notes)
	}
	r := propose("--admit", member).Want(t, cli.ExitOK)
	for _, text := range []string{"add member " + member, "every peer may connect, so the list of members has no effect", "in block 2; the new rules apply from height 3"} {
		if !strings.Contains(r.Out, text) {
			t.Errorf("it printed %s\nwithout %q", r.Out, text)
		}
	}
	peer(t, "tx", "submit", strings.Repeat("x", 1024), "--api", n.api, "--key", filepath.Join(n.home, "client.key")).Want(t, cli.ExitRefused, "at most 906")

	r = peer(t, "chain", "show", "--api", n.api).Want(t, cli.ExitOK)
	for _, text := range []string{"number 2, from height 3", "max_tx_bytes             1KiB", "member                   " + member, "block 1 ", "set max_tx_bytes 1024"} {
		if !strings.Contains(r.Out, text) {
			t.Errorf("chain show printed %s\nwithout %q", r.Out, text)
		}
	}
	if r = peer(t, "chain", "show", "1", "--api", n.api).Want(t, cli.ExitOK); !strings.Contains(r.Out, "64KiB") || strings.Contains(r.Out, member) {
		t.Errorf("at height 1 it printed %s", r.Out)
	}
	if r = peer(t, "block", "get", "1", "--txs", "full", "--api", n.api).Want(t, cli.ExitOK); !strings.Contains(r.Out, "changes the network's rules: set max_tx_bytes 1024, and 1 more") {
		t.Errorf("block get printed %s", r.Out)
	}
	peer(t, "chain", "show", "9", "--api", n.api).Want(t, cli.ExitNotFound, "the rules at height 9 are not known yet")

	propose("--admit", member).Want(t, cli.ExitRefused, member, "the list has this key already")
	propose("--remove", newKey(t, filepath.Join(t.TempDir(), "carol"))).Want(t, cli.ExitRefused, "does not have this key", "--exclude")
	propose("--remove-administrator", c.Signers[0]).Want(t, cli.ExitRefused, "0 administrators must sign")
	propose("--set", "max_tx_bytes=2MiB").Want(t, cli.ExitRefused, "max_tx_bytes is 2097152")
	propose("--set", "max_txbytes=1").Want(t, cli.ExitUsage, `did you mean "max_tx_bytes"?`)
	propose("--set", "admission=closed").Want(t, cli.ExitUsage, "open, list")
	propose("--admit", member, "--admit", member).Want(t, cli.ExitUsage, member, "twice")
	propose("--add-orderer", member).Want(t, cli.ExitRefused, "no live member "+member)
	propose("--add-orderer", member, "--remove-orderer", n.id(t), "--remove", member).Want(t, cli.ExitRefused, "no live member "+member)

	propose("--admit", member, member).Want(t, cli.ExitUsage, "unexpected argument", "--admit by commas")
	propose("--set", "max_tx_bytes", "1MiB").Want(t, cli.ExitUsage, "--set max_tx_bytes=1MiB")
	propose("--admit", "/ip4/127.0.0.1/tcp/9701/p2p/"+member).Want(t, cli.ExitUsage, "want a peer ID alone, here "+member)
	propose("--admit", member[44:]).Want(t, cli.ExitUsage, "want a peer ID of 52 characters")

	// A new administrator signs too, or the submitter vouches for the key. Each --key signs.
	second, third := filepath.Join(t.TempDir(), "2.key"), filepath.Join(t.TempDir(), "3.key")
	secondID, thirdID := newAdministrator(t, second), newAdministrator(t, third)
	propose("--add-administrator", secondID).Want(t, cli.ExitRefused, secondID, "--confirm-administrators")
	propose("--add-administrator", second).Want(t, cli.ExitOK)
	propose("--add-administrator", thirdID, "--remove-administrator", secondID, "--key", second, "--confirm-administrators").Want(t, cli.ExitOK)

	if r = peer(t, "ledger", "verify", "--api", n.api).Want(t, cli.ExitOK); !strings.Contains(r.Out, "no damage found") {
		t.Errorf("verifying the running node printed %s", r.Out)
	}
	n.stop(t)
	peer(t, "ledger", "verify", "--home", n.home).Want(t, cli.ExitOK)
	propose("--set", "max_tx_bytes=1MiB").Want(t, cli.ExitUnreachable, n.api)
}

// id returns the node's peer ID.
func (n *runningNode) id(t *testing.T) string {
	t.Helper()
	var s struct {
		PeerID string `json:"peer_id"`
	}
	if err := json.Unmarshal([]byte(peer(t, "status", "--api", n.api, "-o", "json").Want(t, cli.ExitOK).Out), &s); err != nil {
		t.Fatal(err)
	}
	return s.PeerID
}

// Two of three administrators sign copies of a file, which reach each other by e-mail.
func TestSeveralAdministrators(t *testing.T) {
	testkit.Slow(t)
	dir := t.TempDir()
	at := func(name string) string { return filepath.Join(dir, name) }
	ids := []string{newAdministrator(t, at("1.key")), newAdministrator(t, at("2.key")), newAdministrator(t, at("3.key"))}
	clitest.Write(t, ids[1]+"\r\n"+ids[2]+"\r\n", dir, "ids.txt")
	n := started(t, "--administrator", at("1.key")+","+at("ids.txt"))
	chain := func(args ...string) clitest.Result {
		t.Helper()
		return peer(t, append([]string{"chain"}, append(args, "--api", n.api)...)...)
	}

	file, copied := at("change.pem"), at("copy.pem")
	if c := changed(t, chain("propose", "--set", "max_lifetime=500", "--file", file, "-o", "json")); c.Required != 2 || len(c.Signers) != 0 || c.File != file {
		t.Errorf("the change is %+v", c)
	}
	chain("propose", "--set", "max_lifetime=600", "--file", file).Want(t, cli.ExitRefused, file, "exists already")
	chain("submit", file).Want(t, cli.ExitRefused, "0 of 2 administrators have signed", "peer chain sign")

	original := clitest.Read(t, file)
	if r := chain("sign", file).Want(t, cli.ExitOK); !strings.Contains(r.Out, "set max_lifetime to 500; it is 100000 now") || !strings.Contains(r.Out, "2 of these must sign") || clitest.Read(t, file) != original {
		t.Errorf("without a key chain sign printed %s", r.Out)
	}
	quoted := "\uFEFFOn Monday Alice wrote:\r\n> " + strings.ReplaceAll(original, "\n", "\r\n> ") + "\r\nPlease sign."
	clitest.Write(t, quoted, copied)
	chain("sign", file, "--key", at("1.key")).Want(t, cli.ExitOK)
	chain("sign", file, "--key", at("1.key")).Want(t, cli.ExitOK) // twice is no error
	chain("submit", file).Want(t, cli.ExitRefused, "1 of 2 administrators have signed")
	peer(t, "chain", "sign", copied, "--key", at("2.key"), "--genesis", filepath.Join(n.home, genesisFile)).Want(t, cli.ExitOK)

	stranger := newAdministrator(t, at("4.key"))
	chain("sign", file, "--key", at("4.key")).Want(t, cli.ExitRefused, stranger, "no administrator", ids[0])
	chain("sign", file, "--key", at("none.key")).Want(t, cli.ExitNotFound, "none.key")
	chain("sign", at("none.pem")).Want(t, cli.ExitNotFound, "none.pem")
	chain("sign", at("ids.txt")).Want(t, cli.ExitUsage, "no complete change")
	peer(t, "chain", "sign", file, "--api", "127.0.0.1:1").Want(t, cli.ExitUnreachable, "--genesis")

	other := at("other.pem")
	chain("propose", "--set", "max_lifetime=700", "--file", other).Want(t, cli.ExitOK)
	chain("submit", file, other).Want(t, cli.ExitUsage, other, "copies of one change")
	chain("sign", file, copied).Want(t, cli.ExitOK) // adds the signature of the copy
	for range 2 {                                   // submitting twice does no harm
		if c := changed(t, chain("submit", file, "-o", "json")); c.Height != 1 || c.From != 2 || len(c.Signers) != 2 {
			t.Errorf("the committed change is %+v", c)
		}
	}
	chain("sign", file, "--key", at("3.key")).Want(t, cli.ExitRefused, "committed in block 1 already")
	for _, command := range []string{"sign", "submit"} {
		chain(command, other).Want(t, cli.ExitRefused, "outdated", "peer chain propose --set max_lifetime=700")
	}
	n.otherNetwork(t, file)
}

// otherNetwork checks that a change of this node's network is refused for another one.
func (n *runningNode) otherNetwork(t *testing.T, file string) {
	t.Helper()
	other := started(t, "--fixed-rules")
	for _, command := range []string{"sign", "submit"} {
		peer(t, "chain", command, file, "--api", other.api).Want(t, cli.ExitRefused, "the change is for the network with genesis", "--api")
	}
	peer(t, "chain", "sign", file, "--genesis", filepath.Join(other.home, genesisFile)).Want(t, cli.ExitRefused, "the change is for the network with genesis")
	peer(t, "chain", "propose", "--set", "max_lifetime=500", "--api", other.api).Want(t, cli.ExitRefused, "cannot change", "peer chain upgrade")
	if r := peer(t, "chain", "show", "--api", other.api).Want(t, cli.ExitOK); !strings.Contains(r.Out, "after peer chain upgrade") {
		t.Errorf("of fixed rules chain show printed %s", r.Out)
	}
	if _, err := os.Stat(other.home + "-administrator.key"); err == nil {
		t.Error("with --fixed-rules there is a key of an administrator")
	}
}
