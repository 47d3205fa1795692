package main

import (
	"path/filepath"
	"strings"
	"testing"

	"grapevine/cmd/internal/cli"
	"grapevine/cmd/internal/cli/clitest"
	"grapevine/internal/test/testkit"
	"grapevine/testnet/local"
)

var kvstore = clitest.Program{Name: "kvstore", Package: "../../examples/kvstore"}

func TestTestnetWithAnApplication(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	n := newTestnet(t, 1, "--app", cli.ShellQuoted(kvstore.Path(t))+" {address}")
	at := func(args ...string) clitest.Result { return peer(t, append(args, "--peer", "0", "--dir", n.dir)...) }
	prints := func(r clitest.Result, code int, text string) {
		t.Helper()
		if r.Want(t, code); !strings.Contains(r.Out, text) {
			t.Errorf("no %q in\n%s", text, r.Out)
		}
	}
	key := filepath.Join(t.TempDir(), "key")
	prints(at("tx", "submit", "set color red", "--wait", "--key", key), cli.ExitOK, "code 0")
	prints(at("tx", "submit", "nonsense", "--key", key), cli.ExitRefused, "set KEY VALUE")
	n.do(t, "kill", "0", "--app").Want(t, cli.ExitOK)
	n.do(t, "kill", "0", "--app").Want(t, cli.ExitRefused, "peer testnet start 0")
	prints(n.do(t, "status"), cli.ExitOK, "the application of peer 0 is down")
	n.do(t, "start", "0", "--timeout", hang.String()).Want(t, cli.ExitOK)
	prints(at("query", "color"), cli.ExitOK, "red")
	n.do(t, "up", "--app", "tcp://127.0.0.1:1").Want(t, cli.ExitUsage, "{address}")
}

func TestMistypedApplicationCanBeCorrected(t *testing.T) {
	testkit.Slow(t)
	n := testnet{dir: t.TempDir()}
	t.Cleanup(func() { local.Down(n.dir, 0) })
	up := func(app string) clitest.Result {
		return n.do(t, "up", "-n", "1", "--gateway", "--max-tx-bytes", "1KiB", "--timeout", hang.String(), "--app", app+" {address}")
	}

	up("./mistyped").Want(t, cli.ExitFailed, "mistyped")
	printed(t, n.do(t, "logs", "--app"), "mistyped")
	n.do(t, "up", "--orderers", "4").Want(t, cli.ExitRefused, "leave --orderers out")
	n.do(t, "up", "--max-tx-bytes", "2KiB").Want(t, cli.ExitRefused, "--fresh")
	up(cli.ShellQuoted(kvstore.Path(t))).Want(t, cli.ExitOK)
}
