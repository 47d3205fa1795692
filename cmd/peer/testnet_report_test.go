package main

import (
	"strings"
	"syscall"
	"testing"

	"grapevine/cmd/internal/cli"
	"grapevine/internal/test/testkit"
	"grapevine/testnet/local"
)

func TestReportSaysThatTheLogsLackBlocks(t *testing.T) {
	testkit.Slow(t)
	n := newTestnet(t, 1, "--log-level", "warn")
	n.do(t, "submit", n.lines(t, 1), "--wait").Want(t, cli.ExitOK)
	n.do(t, "report").Want(t, cli.ExitOK, "the report has 0 of its 1 block", "log_level")
	n.do(t, "report", "--by-peer", "-o", "json").Want(t, cli.ExitUsage, "--by-peer")

	n.do(t, "down").Want(t, cli.ExitOK)
	n.do(t, "report").Want(t, cli.ExitOK, "the logs mention no block", "log_level")
}

func TestReportFailsIfAllPeersHaveCrashed(t *testing.T) {
	testkit.Slow(t)
	n := newTestnet(t, 1)
	wantFailure := func() {
		t.Helper()
		r := n.do(t, "report").Want(t, cli.ExitUnreachable, "all peers have ended")
		if !strings.Contains(r.Out, "in the logs") {
			t.Errorf("the report lacks the figures:\n%s", r.Out)
		}
	}

	n.prints(t, "kill 0")
	wantFailure()

	n.prints(t, "start 0 --timeout "+hang.String())
	process := testkit.Must(local.Open(n.dir)).Peers[0].Process
	testkit.NoError(t, syscall.Kill(process.PID, syscall.SIGKILL))
	testkit.Wait(t, "the peer has ended", func() bool { return !testkit.Must(process.Running()) })
	wantFailure()

	n.prints(t, "down")
	n.prints(t, "report", "the testnet is stopped")
}
