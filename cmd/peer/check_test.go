package main

import (
	"path/filepath"
	"strings"
	"testing"

	"grapevine/cmd/internal/cli"
	"grapevine/cmd/internal/cli/clitest"
	"grapevine/internal/test/testkit"
)

func TestCheckExitsWithItsVerdict(t *testing.T) {
	testkit.Slow(t)
	peer(t, "check").Want(t, cli.ExitUsage, "--home")
	peer(t, "check", "--home", filepath.Join(t.TempDir(), "none")).Want(t, cli.ExitNotFound, "peer init")

	n := started(t)
	if r := outputOf[checkReport](t, "check", "--home", n.home); r.Failures > 0 || len(r.Checks) == 0 {
		t.Errorf("a healthy peer: %+v", r)
	}
	n.stop(t)
	peer(t, "check", "--home", n.home).Want(t, cli.ExitOK)
	peer(t, "check", "--home", n.home, "--gateway").Want(t, cli.ExitCheckFailed, "1 of")

	clitest.Write(t, "bootstrp = []\n", n.home, configFile)
	if r := peer(t, "check", "--home", n.home).Want(t, cli.ExitCheckFailed); !strings.Contains(r.Out, `unknown key "bootstrp"`) {
		t.Errorf("with a misspelt setting it prints %s", r.Out)
	}
}
