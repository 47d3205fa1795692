package main

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"grapevine/cmd/internal/cli"
	"grapevine/cmd/internal/cli/clitest"
	"grapevine/internal/test/testkit"
)

func TestHomeSelectsItsOwnPeer(t *testing.T) {
	testkit.Slow(t)
	other := started(t)
	t.Setenv("GRAPEVINE_API", other.api)

	// The settings have the other peer's address, and a flag overrides it.
	dir := t.TempDir()
	addr, flags := loopback(t)
	n := &runningNode{home: filepath.Join(dir, "bob"), api: addr}
	id := inited(t, "--home", n.home, "--alone", "--api", other.api).PeerID
	peerIn(t, dir, "token create --home bob --name app --scope read").Want(t, cli.ExitOK)
	n.start(t, flags...)

	printed(t, peerIn(t, dir, "status --home bob"), id)
	printed(t, peerIn(t, dir, "tx submit hello --wait --home bob"), "block 1")
	printed(t, peerIn(t, dir, "backup backup --home bob"), "up to height 1")
	printed(t, peerIn(t, dir, "ledger export archive --home bob"), "1 to 1")
	printed(t, peerIn(t, dir, "health --home bob"), "ready")
	peerIn(t, dir, "status --home bob --api "+addr).Want(t, cli.ExitUsage, "one way")
	peerIn(t, dir, "status --home nobody").Want(t, cli.ExitNotFound, "nobody")

	n.stop(t)
	for _, command := range []string{"status", "tx submit hello", "ledger prune 1000", "step-down"} {
		peerIn(t, dir, command+" --home bob").Want(t, cli.ExitUnreachable, "another peer answers")
	}
	peerIn(t, dir, "health --home bob").Want(t, cli.ExitFailed, "another peer answers")
}

func TestHomeVariableYieldsToAnAddress(t *testing.T) {
	home := inited(t, "--home", filepath.Join(t.TempDir(), "alice")).Home
	damaged := t.TempDir()
	clitest.Write(t, "no key", damaged, keyFile)

	for _, c := range []struct {
		home, addr, flags string
		want              bool
	}{
		{home, "", "", true},
		{damaged, "", "", true},
		{home + "-mistyped", "", "", true},
		{home, "127.0.0.1:1", "", false},
		{home, "", "--peer 1", false},
		{t.TempDir(), "", "", false},
	} {
		t.Setenv("GRAPEVINE_HOME", c.home)
		t.Setenv("GRAPEVINE_API", c.addr)
		at := targetFlags(new(cobra.Command))
		testkit.NoError(t, at.cmd.ParseFlags(strings.Fields(c.flags)))
		if at.usesHome() != c.want {
			t.Errorf("want %+v", c)
		}
	}
}
