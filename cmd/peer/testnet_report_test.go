package main

import (
	"strings"
	"syscall"
	"testing"

	"grapevine/cmd/internal/cli"
	"grapevine/internal/test/testkit"
	"grapevine/testnet/local"
	"grapevine/testnet/report"
)

func TestReportSaysThatTheLogsLackBlocks(t *testing.T) {
	testkit.Slow(t)
	n := newTestnet(t, 1, "--log-level", "warn")
	n.do(t, "submit", n.lines(t, 1), "--wait").Want(t, cli.ExitOK)
	n.do(t, "report").Want(t, cli.ExitOK, "the logs have 0 of 1 block", "log_level")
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

func TestSummariesInALogTellItsHeight(t *testing.T) {
	logs := blockLogs{heights: make([]uint64, 1)}
	testkit.NoError(t, logs.read(0, strings.NewReader(`{"msg":"blocks accepted","from_height":11,"to_height":200}`+"\n")))
	if got := logs.gap(0); got != "the logs have 0 of 200 blocks" {
		t.Errorf("the gap is %q", got)
	}
}

func TestGapsInTheLogs(t *testing.T) {
	facts := []report.Fact{{Peer: 0, Height: 1}, {Peer: 0, Height: 2}, {Peer: 0, Height: 3}, {Peer: 1, Height: 1}, {Peer: 1, Height: 1}}
	for _, c := range []struct {
		heights []uint64
		last    int
		want    string
	}{
		{[]uint64{3, 1}, 0, ""},
		{[]uint64{3, 1}, 1, ""},
		{[]uint64{3, 2}, 0, "the log of peer 1 has 1 of 2 blocks"},
		{[]uint64{5, 1}, 9, "the logs have 3 of 5 blocks"},
		{[]uint64{5, 1}, 3, "the logs have 1 of 3 blocks"},
	} {
		logs := blockLogs{facts, c.heights}
		if got := logs.gap(c.last); got != c.want {
			t.Errorf("at the heights %v with --last %d the gap is %q, want %q", c.heights, c.last, got, c.want)
		}
	}
}
