package main

import (
	"strings"
	"testing"
	"time"

	"grapevine/cmd/internal/cli"
	"grapevine/cmd/internal/cli/clitest"
	"grapevine/internal/test/testkit"
)

func TestSetChangesTheGossipOfRunningPausedAndStoppedPeers(t *testing.T) {
	testkit.Slow(t)
	timeout := " --timeout=" + hang.String()
	n := newTestnet(t, 4)
	pids := n.pids(t)
	n.prints(t, "pause 2")
	n.prints(t, "stop 3")

	n.prints(t, "set --mode pull --pull-every 100ms --log-gossip"+timeout, "mode = pull at all peers", "pull_every = 100ms")
	n.submitTo(t, 1, "pulled")
	n.prints(t, "logs 1 --height 1", "pull answered", "via=pull")
	n.prints(t, "logs --events", ">>> set peers 0, 1, 2, 3: log_gossip true, mode pull, pull_every 100ms", "gossip changed  mode=pull  pull_every=100ms")

	n.prints(t, "resume 2")
	n.prints(t, "start 3"+timeout)
	for i := range 4 {
		follows := func() bool {
			s := n.statusOf(t, i)
			return s.Mode == "pull" && time.Duration(s.PullEvery) == 100*time.Millisecond
		}
		clitest.Eventually(t, follows, "peer %d does not follow", i)
	}

	n.prints(t, "set leader --mode push-pull --fanout 1"+timeout, "fanout = 1 at peer 0")
	if n.statusOf(t, 0).Fanout != 1 || n.statusOf(t, 1).Fanout != 0 || n.pids(t)[0] != pids[0] {
		t.Error("want the new fan-out only at peer 0, without a restart")
	}
	n.prints(t, "status", "gossip of peer 0: mode push-pull, fanout 1, pull_every 100ms, log_gossip true", "gossip of peers 1, 2, 3: mode pull, fanout automatic")
	if status := peer(t, "status", "--dir", n.dir, "--peer", "0").Want(t, cli.ExitOK).Out; !strings.Contains(status, "fanout 1, pull_every 100ms") {
		t.Errorf("the peer's status lacks its gossip:\n%s", status)
	}
	n.do(t, "up", "--fanout", "2").Want(t, cli.ExitRefused, "peer testnet down", "peer testnet set")

	n.submitTo(t, 0, "pushed")
	logs := n.do(t, "logs", "0", "--height", "2").Want(t, cli.ExitOK).Out
	if strings.Count(logs, "block pushed") != 1 || strings.Contains(logs, ",peer-") {
		t.Errorf("want one push to one peer:\n%s", logs)
	}

	n.do(t, "set").Want(t, cli.ExitUsage, "nothing to change")
	n.do(t, "set", "--fanout", "-1").Want(t, cli.ExitUsage, "0 to 1024")
	n.do(t, "set", "9", "--fanout", "1").Want(t, cli.ExitNotFound, "0 to 3")
}

func TestFlagsOfUpAreRecordedAndShown(t *testing.T) {
	testkit.Slow(t)
	n := newTestnet(t, 2, "--mode", "push", "--catchup=false")
	n.prints(t, "status", "gossip of each peer: mode push, fanout automatic, catchup false\n")

	n.prints(t, "down")
	n.prints(t, "up --fanout 0 --catchup --latency 3ms --timeout="+hang.String())
	n.prints(t, "status", "mode push, fanout automatic\n")
	n.prints(t, "logs --events",
		">>> set peers 0, 1: catchup false, mode push\n", ">>> set peers 0, 1: catchup true, fanout automatic\n", ">>> link peers 0, 1: latency 3ms\n")
}
