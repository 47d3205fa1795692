package main

import (
	"path/filepath"
	"strings"
	"testing"

	"grapevine/cmd/internal/cli"
	"grapevine/internal/test/testkit"
)

// A network without administrators gets one while its peers run, and then changes its rules.
func TestUpgradeOfANetwork(t *testing.T) {
	testkit.Slow(t)
	dir := t.TempDir()
	at := func(name string) string { return filepath.Join(dir, name) }
	api, settings := loopback(t)
	alice := &runningNode{home: at("alice"), api: api}
	a := inited(t, append([]string{"--home", alice.home, "--fixed-rules"}, settings...)...)
	alice.launch(t)
	bob := joined(t, at("bob"), filepath.Join(alice.home, genesisFile), settings[len(settings)-1]+"/p2p/"+a.PeerID)
	bob.neighbours(t, "1")
	submit := func(payload string) {
		t.Helper()
		peer(t, "tx", "submit", payload, "--wait", "--api", bob.api, "--key", at("client.key")).Want(t, cli.ExitOK)
	}
	submit("with an old header")

	key := filepath.Join(alice.home, keyFile)
	upgrade := func(args ...string) []string {
		return append([]string{"chain", "upgrade", "--api", alice.api}, args...)
	}
	peer(t, upgrade()...).Want(t, cli.ExitUsage, "--key is missing")
	peer(t, upgrade("--key", at("nothing"))...).Want(t, cli.ExitNotFound, "nothing")
	peer(t, upgrade("--key", filepath.Join(bob.home, keyFile))...).Want(t, cli.ExitRefused, "no administrator", a.PeerID)
	peer(t, "chain", "propose", "--set", "max_tx_bytes=1KiB", "--api", alice.api).Want(t, cli.ExitRefused, "peer chain upgrade")

	bobID := bob.id(t)
	bob.stop(t)
	alice.until(t, "bob has left", func(_ bool, status string) bool { return strings.Contains(status, `"neighbours":0`) })

	peer(t, upgrade("--key", key, "--administrator", bobID)...).Want(t, cli.ExitRefused, bobID, "--confirm-administrators")
	peer(t, upgrade("--key", key)...).Want(t, cli.ExitOK, "alice-administrator.key")
	bob.launch(t)
	bob.neighbours(t, "1")
	submit("with a new header")
	peer(t, upgrade("--key", key)...).Want(t, cli.ExitRefused, "has administrators already")
	peer(t, "chain", "propose", "--set", "max_tx_bytes=1KiB", "--key", at("alice-administrator.key"), "--submit", "--api", bob.api).Want(t, cli.ExitOK)
	bob.until(t, "the limit holds", func(_ bool, status string) bool { return strings.Contains(status, `"max_tx_bytes":1024`) })
	for _, n := range []*runningNode{alice, bob} {
		peer(t, "ledger", "verify", "--api", n.api).Want(t, cli.ExitOK)
		n.stop(t)
		peer(t, "ledger", "verify", "--home", n.home).Want(t, cli.ExitOK)
	}
}
