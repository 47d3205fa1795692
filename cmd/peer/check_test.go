package main

import (
	"path/filepath"
	"strings"
	"testing"

	"grapevine/cmd/internal/cli"
	"grapevine/cmd/internal/cli/clitest"
	"grapevine/internal/admin/check"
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

func TestCheckGivesEachRemedyOnce(t *testing.T) {
	r := checkReport{Checks: check.Lines{
		{Result: "a", Next: "set the clock"}, {Result: "b", Next: "open the port"}, {Result: "c"}, {Result: "d", Next: "open the port"},
	}}
	var out strings.Builder
	r.table(&out)

	wantTexts(t, out.String(), "next: [2] open the port\n", ": c\n", ": d; see [2]\n")
	if strings.Count(out.String(), "next:") != 2 {
		t.Errorf("it prints %s", &out)
	}
}

func TestCheckSelectsAPeerOfATestnet(t *testing.T) {
	testkit.Slow(t)
	n := newTestnet(t, 2)
	r := peer(t, "check", "--dir", n.dir, "--peer", "peer-1").Want(t, cli.ExitOK)
	wantTexts(t, r.Out, filepath.Join("peer-1", ledgerDir))
	peer(t, "check", "--home", n.dir, "--peer", "1").Want(t, cli.ExitUsage, "in one way")
}
