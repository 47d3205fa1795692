package main

import (
	"path/filepath"
	"strings"
	"testing"

	"grapevine/cmd/internal/cli"
	"grapevine/cmd/internal/cli/clitest"
	"grapevine/testnet/traffic"
)

// A peer that is in no testnet gets a load, its chain is checked, and its log is reported.
func TestLoadCheckAndReportOfAnyPeer(t *testing.T) {
	n, dir := started(t, "--log-format", "json"), t.TempDir()
	ids := filepath.Join(dir, "ids")
	peer(t, "tx", "check", ids, "--api", n.api).Want(t, cli.ExitNotFound, "--acknowledged")
	if load := outputOf[traffic.Result](t, "tx", "load", "--api", n.api, "--rate", "200", "--duration", "100ms", "--acknowledged", ids); load.Accepted != 20 {
		t.Fatalf("the load is %+v, want 20 accepted", load)
	}
	if check := outputOf[checkResult](t, "tx", "check", ids, "--api", n.api); !check.Once || check.Wanted != 20 {
		t.Errorf("the check is %+v", check)
	}
	clitest.Write(t, clitest.Read(t, ids)+strings.Repeat("ab", 32)+"\n", ids)
	if r := peer(t, "tx", "check", ids, "--api", n.api).Want(t, cli.ExitCheckFailed); !strings.Contains(r.Out, "abababab") {
		t.Errorf("the missing transaction is not named:\n%s", r.Out)
	}
	n.stop(t)
	log, text := filepath.Join(dir, "alice.log"), filepath.Join(dir, "text.log")
	clitest.Write(t, "a line of systemd\n"+n.log.String(), log)
	clitest.Write(t, "level=INFO msg=\"block accepted\"\n", text)
	txs := 0
	for _, b := range outputOf[logReport](t, "block", "report", log).Blocks {
		txs += b.Txs
	}
	if txs != 20 {
		t.Errorf("the report has %d transactions, want 20", txs)
	}
	peer(t, "block", "report", log, text).Want(t, cli.ExitOK, text+" mentions no block", "log_format")
	peer(t, "block", "report", filepath.Join(dir, "none")).Want(t, cli.ExitNotFound, "none")
}
