package main

import (
	"testing"

	"grapevine/cmd/internal/cli"
	"grapevine/cmd/internal/cli/clitest"
)

var kvstore = clitest.Program{Name: "kvstore", Package: "../../examples/kvstore"}

func TestTestnetWithAnApplication(t *testing.T) {
	if testing.Short() {
		t.Skip("it starts a network of processes")
	}
	t.Parallel()
	n := newTestnet(t, 1, "--app", cli.ShellQuoted(kvstore.Path(t))+" {address}")
	at := func(args ...string) clitest.Result { return peer(t, append(args, "--peer", "0", "--dir", n.dir)...) }
	at("tx", "submit", "set color red", "--wait").Want(t, cli.ExitOK, "code 0")
	at("tx", "submit", "nonsense").Want(t, cli.ExitRefused, "set KEY VALUE")
	n.do(t, "kill", "0", "--app").Want(t, cli.ExitOK)
	n.do(t, "kill", "0", "--app").Want(t, cli.ExitRefused, "peer testnet start 0")
	n.do(t, "status").Want(t, cli.ExitOK, "the application of peer 0 is down")
	n.do(t, "start", "0", "--timeout", hang.String()).Want(t, cli.ExitOK)
	eventually(t, func() bool { return at("query", "color", "--raw").Out == "red" }, "the new process does not get the chain")
	n.do(t, "up", "--app", "tcp://127.0.0.1:1").Want(t, cli.ExitUsage, "{address}")
}
