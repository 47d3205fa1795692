package main

import (
	"path/filepath"
	"strings"
	"testing"

	"grapevine/block"
	"grapevine/block/sig"
	"grapevine/chain"
	"grapevine/cmd/internal/cli"
	"grapevine/genesis"
	"grapevine/internal/test/testkit"
	"grapevine/ordering"
)

// halt gives a stopped node the proof that its network's orderer has signed two blocks.
func halt(t *testing.T, home string, orderer sig.Key) {
	t.Helper()
	g, err := genesis.Load(filepath.Join(home, genesisFile))
	if err != nil {
		t.Fatal(err)
	}
	s := chain.AtGenesis(g)
	signed := func(nonce uint64) block.SignedHeader {
		tx := orderer.SignTx(g.ID(), block.TxFields{Nonce: nonce, Expiry: 5})
		return orderer.SignHeader(s.Draft(1, orderer.Public(), []*block.Tx{tx}))
	}
	if err := ordering.WriteEvidence(filepath.Join(home, "evidence"), chain.Equivocation(signed(1), signed(2)).Encode()); err != nil {
		t.Fatal(err)
	}
}

// The orderer's key is stolen, and all peers halt. One command replaces the orderer, and the peers go on. A network without administrators
// gets one by the same command.
func TestRecoverAfterAHalt(t *testing.T) {
	testkit.Slow(t)
	for _, fixed := range []bool{false, true} {
		name := "with administrators"
		if fixed {
			name = "without administrators"
		}
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			at := func(name string) string { return filepath.Join(dir, name) }
			api, settings := loopback(t)
			alice := &runningNode{home: at("alice"), api: api}
			args := append([]string{"--home", alice.home}, settings...)
			if fixed {
				args = append(args, "--fixed-rules")
			}
			a := inited(t, args...)
			alice.launch(t)
			bob := joined(t, at("bob"), filepath.Join(alice.home, genesisFile), settings[len(settings)-1]+"/p2p/"+a.PeerID)
			bob.neighbours(t, "1")
			submit := func(payload string) {
				t.Helper()
				peer(t, "tx", "submit", payload, "--wait", "--api", bob.api, "--key", at("client.key")).Want(t, cli.ExitOK)
			}
			submit("by the first orderer")
			run := func(args ...string) []string {
				return append([]string{"chain", "recover", "--api", alice.api + "," + bob.api, "--timeout", hang.String(), "--file", at("recovery.json")}, args...)
			}
			orderer, err := sig.LoadKey(filepath.Join(alice.home, keyFile))
			if err != nil {
				t.Fatal(err)
			}
			replace := []string{"--remove-orderer", a.PeerID, "--add-orderer", bob.id(t)}
			key := at("alice-administrator.key")
			if fixed {
				key = filepath.Join(alice.home, keyFile)
				peer(t, run(replace...)...).Want(t, cli.ExitRefused, "only its orderer's key can decide")
			}
			peer(t, run(append(replace, "--key", key)...)...).Want(t, cli.ExitRefused, "has not halted", "peer chain propose")

			bob.stop(t)
			halt(t, bob.home, orderer)
			bob.launch(t)
			for _, n := range []*runningNode{alice, bob} {
				n.until(t, "it has halted", func(_ bool, status string) bool { return strings.Contains(status, `"halted":"halted at height 1`) })
			}
			peer(t, run("--add-orderer", bob.id(t), "--key", key)...).Want(t, cli.ExitRefused, "--remove-orderer", "has halted")
			if fixed {
				peer(t, run(append(replace, "--key", key, "--administrator", bob.id(t))...)...).Want(t, cli.ExitRefused, "--confirm-administrators")
			}
			r := peer(t, run(append(replace, "--key", key)...)...).Want(t, cli.ExitOK)
			if !strings.Contains(r.Out, "the next orderers begin at height 3") {
				t.Errorf("the command printed %s", r.Out)
			}
			submit("by the second orderer")
			for _, n := range []*runningNode{alice, bob} {
				peer(t, "ledger", "verify", "--api", n.api).Want(t, cli.ExitOK)
				n.stop(t)
				peer(t, "ledger", "verify", "--home", n.home).Want(t, cli.ExitOK)
			}
		})
	}
}
