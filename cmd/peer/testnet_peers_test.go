package main

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"grapevine/cmd/internal/cli"
	"grapevine/cmd/internal/cli/clitest"
	"grapevine/internal/test/testkit"
	"grapevine/testnet/local"
)

func (n testnet) settingsOf(i int) *settings {
	s := defaultSettings()
	testkit.Must(s.loadFile(filepath.Join(testkit.Must(local.Open(n.dir)).Peers[i].Home, configFile)))
	return s
}

func TestAddedPeersJoinThroughOneMemberAndStay(t *testing.T) {
	testkit.Slow(t)
	timeout := " --timeout=" + hang.String()
	n := newTestnet(t, 1, "--secure", "--jitter", "1ms", "--tags", "site=a")
	n.do(t, "submit", n.lines(t, 1), "--wait", "--timeout", hang.String()).Want(t, cli.ExitOK)

	inTheWay := filepath.Join(n.dir, "peer-1")
	clitest.Write(t, "the user's", inTheWay)
	n.do(t, "add").Want(t, cli.ExitRefused, inTheWay)
	testkit.NoError(t, os.Remove(inTheWay))

	n.prints(t, "add"+timeout, "peer 1 was added through peer 0: it is ready")
	n.prints(t, "add --through 1"+timeout, "peer 2 was added through peer 1")
	if height := n.statusOf(t, 2).Height; height != 1 {
		t.Errorf("the newcomer is at height %d, want 1", height)
	}
	s := n.settingsOf(2)
	knowsOnlyTheMember := len(s.Bootstrap) == 1 && strings.HasSuffix(s.Bootstrap[0], n.statusOf(t, 1).PeerId)
	if !knowsOnlyTheMember || !slices.Equal(s.Tags, []string{"name=peer-2", "site=a"}) || s.Alone || n.settingsOf(0).Alone {
		t.Errorf("the newcomer's settings are %+v", s)
	}

	n.prints(t, "down")
	n.prints(t, "up -n 1 --tags site=a --log-level warn --log-gossip"+timeout, "3 peers are up", "link of each peer: latency 0s, jitter 1ms\n")
	n.prints(t, "check --acknowledged"+timeout, "3 ledgers at height 1 agree")
	if s := n.settingsOf(2); s.LogLevel != "warn" || !s.LogGossip {
		t.Errorf("after a restart with other logs, the settings are %+v", s)
	}

	n.do(t, "up", "--fresh", "--app-genesis", "mistyped.json").Want(t, cli.ExitNotFound, "mistyped.json")
	n.prints(t, "check --acknowledged"+timeout, "3 ledgers at height 1 agree")

	pids := n.pids(t)
	n.prints(t, "up --fresh -n 1"+timeout, "1 peer is up")
	clitest.CheckExited(t, pids)
}

func TestCommandsCopeWithPausedAndStoppedPeers(t *testing.T) {
	testkit.Slow(t)
	timeout := " --timeout=" + hang.String()
	n := newTestnet(t, 3, "--latency", "1ms")

	n.prints(t, "pause 2", "peer 2 is paused")
	n.do(t, "pause", "1", "2").Want(t, cli.ExitRefused, "peer testnet resume 2")
	n.do(t, "resume", "1").Want(t, cli.ExitRefused, "not paused")
	n.do(t, "start", "2").Want(t, cli.ExitRefused, "peer testnet resume 2")
	n.do(t, "check").Want(t, cli.ExitUnreachable, "peer testnet resume 2")
	peer(t, "status", "--dir", n.dir, "--peer", "2").Want(t, cli.ExitUnreachable, "peer testnet resume 2")
	n.prints(t, "status", "2     paused", "peer testnet resume")
	n.prints(t, "link --latency 2ms")
	n.do(t, "submit", n.lines(t, 3), "--wait", "--timeout", hang.String()).Want(t, cli.ExitOK, "peer 2 is paused")
	n.prints(t, "report", "peer 2 was not asked")
	n.prints(t, "resume", "peer 2 is resumed")

	n.prints(t, "stop 1 2"+timeout, "peer 1 is stopped\npeer 2 is stopped\n")
	n.prints(t, "start 1 2"+timeout, "peer 1 is ready\npeer 2 is ready\n")
	n.prints(t, "check --acknowledged"+timeout, "3 ledgers")

	n.prints(t, "kill 1 2", "peer 1 is killed\npeer 2 is killed\n")
	n.prints(t, "pause leader")
	n.prints(t, "resume leader", "peer 0 is resumed") // no peer can say who leads
	n.prints(t, "pause 0")
	n.do(t, "report").Want(t, cli.ExitUnreachable, "peer testnet resume")
	n.prints(t, "down"+timeout, "1 stopped, 2 not running")
	n.prints(t, "logs", ">>> pause peer 2\n", ">>> resume peer 2\n", ">>> stop peers 1, 2\n", ">>> kill peers 1, 2\n")
}

func TestHealLeaderUndoesCutLeader(t *testing.T) {
	testkit.Slow(t)
	n := newTestnet(t, 4, "--orderers", "4", "--latency", "1ms")
	n.prints(t, "cut leader", "partition")
	n.do(t, "submit", n.lines(t, 1), "--wait", "--timeout", hang.String()).Want(t, cli.ExitOK) // needs another leader
	n.prints(t, "status", "peer testnet heal")

	healed := n.do(t, "heal", "leader").Want(t, cli.ExitOK).Out
	if strings.Contains(healed, "partition") {
		t.Errorf("heal leader leaves\n%s", healed)
	}
}

func TestAPeerThatAScriptSuspendsIsSilentAndStillCounts(t *testing.T) {
	testkit.Slow(t)
	n := newTestnet(t, 2)
	n.prints(t, "pause 1")
	n.prints(t, "resume") // an earlier pause makes no difference

	testkit.NoError(t, syscall.Kill(n.pids(t)[1], syscall.SIGSTOP))
	var status string
	clitest.Eventually(t, func() bool {
		status = n.do(t, "status", "-o", "json").Want(t, cli.ExitOK).Out
		return strings.Contains(status, `"silent"`) || strings.Contains(status, `"paused"`)
	}, "the peer still answers")
	if strings.Contains(status, `"paused"`) {
		t.Errorf("want the state silent in\n%s", status)
	}

	opened := testkit.Must(openNetwork(n.dir))
	defer opened.close()
	_, ignored, err := opened.runningPeers()
	if err != nil || len(ignored) > 0 {
		t.Errorf("report, check and submit --wait ignore the peers %v: %v", ignored, err)
	}

	n.prints(t, "resume 1", "peer 1 is resumed")
}
