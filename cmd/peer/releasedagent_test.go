package main

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"grapevine/cmd/internal/cli"
	"grapevine/cmd/internal/cli/clitest"
	"grapevine/internal/files/dirglob"
	"grapevine/internal/test/testkit"
	"grapevine/testnet/local"
)

// All that release 0.9.0 stores opens, and its networks continue: see network.md beside the archive.
func TestLargeReleasedAgentsAndAllEarlierFormatsOpen(t *testing.T) {
	testkit.Slow(t)
	for name, test := range map[string]func(*testing.T, func(string) string){
		"since 0.6.0": releasedStatesContinue,
		"since 0.7.0": releasedLinksAndRepairsOpen,
		"since 0.8.0": releasedTestnetsAndResetsOpen,
		"since 0.9.0": releasedAgentsAndBacklogsOpen,
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir() // these groups change some of the same homes
			unpack(t, filepath.Join(clitest.Releases, "9-a197490", "network.tar.gz"), dir)
			test(t, func(name string) string { return filepath.Join(dir, "home-a197490", name) })
		})
	}
}

// releasedAgentsAndBacklogsOpen checks the formats that release 0.9.0 has added.
func releasedAgentsAndBacklogsOpen(t *testing.T, path func(string) string) {
	for name, test := range map[string]func(*testing.T, func(string) string){
		"keys in an agent":    releasedKeysSignInAnAgent,
		"backlog":             releasedBacklogIsCommitted,
		"steered testnet":     releasedSteeredTestnetContinues,
		"interrupted pruning": releasedPruningIsCompleted,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t, path)
		})
	}
}

func releasedKeysSignInAnAgent(t *testing.T, path func(string) string) {
	wantHeight(t, 2, path("backup-agent"))
	peer(t, "restore", path("backup-agent"), "--home", path("restored-agent")).Want(t, cli.ExitOK)
	if got, want := keyShown(t, "--home", path("restored-agent")).PeerID, recordedID(t, path("agent")); got != want {
		t.Errorf("the restored home has the key of %s, want %s", got, want)
	}

	variable := startAgent(t)
	runWith(t, variable, tool(t, "ssh-add", path("agent.secret"), path("agent-member.secret"), path("agent-writer.secret"))).Want(t, 0)
	_, socket, _ := strings.Cut(variable, "=")

	orderer, address := launchMoved(t, path("agent"), "--alone", "--key-agent", socket)
	member, _ := launchMoved(t, path("agent-member"), "--bootstrap", address, "--key-agent", socket)
	member.awaitReady(t)
	submit := program.Command(t, "tx", "submit", "continues", "--wait", "--key", path("agent-writer.pub"), "--api", member.api)
	runWith(t, variable, submit).Want(t, cli.ExitOK)

	stopAll(t, []*runningNode{member, orderer})
	wantHeight(t, 3, "--home", member.home)
}

// The journal has one committed transaction, and 30 pending ones in three segments.
func releasedBacklogIsCommitted(t *testing.T, path func(string) string) {
	peer(t, "restore", path("backup-backlog"), "--home", path("restored-backlog")).Want(t, cli.ExitOK)
	printed(t, peer(t, "ledger", "verify", "--home", path("restored-backlog")), "31 transactions in 3 files")

	orderer, address := launchMoved(t, path("backlog-0"), "--alone")
	launchMoved(t, path("backlog-1"), "--bootstrap", address)
	orderer.awaitReady(t)

	committed := peer(t, "tx", "watch", "--from", "2", "--count", "30", "-o", "json", "--api", orderer.api)
	printed(t, committed, strings.Fields(clitest.Read(t, path("backlog-pending.txt")))...)
}

// The logs tell the testnet's past, also their rotated part. It restarts with the settings that were changed last.
func releasedSteeredTestnetContinues(t *testing.T, path func(string) string) {
	n := testnet{path("steered")}
	moveToFreePorts(t, n.dir, 26500, 4)
	t.Cleanup(func() { local.Down(n.dir, 0) })

	n.prints(t, "logs", "log_gossip true, mode pull, pull_every 200ms\n", ">>> set peer 2: fanout 1\n", "gossip changed")
	stories := strings.Split(clitest.Read(t, path("steered-stories.json")), "\n")
	for i, height := range []int{1, 2, 4} {
		n.printsJSON(t, stories[i], "story", fmt.Sprint(height))
	}
	n.printsJSON(t, clitest.Read(t, path("steered-report.json")), "report")

	n.prints(t, "up --timeout="+hang.String())
	if status := n.statusOf(t, 2); status.Mode != "push-pull" || status.Fanout != 1 {
		t.Errorf("peer 2 has the status %v: want the mode push-pull, and the fan-out 1", status)
	}
	n.submitTo(t, 3, "through the newcomer")
}

// The files below block 7 are gone, and only the marker says so.
func releasedPruningIsCompleted(t *testing.T, path func(string) string) {
	tip := readTip(t, path("pruning-tip.json"))
	peer(t, "ledger", "verify", "--home", path("pruning")).Want(t, cli.ExitCheckFailed, "start the peer, which completes it")

	n, _ := launchMoved(t, path("pruning"), "--alone")
	n.commitOne(t, path("solo-client.key"))
	for id := range strings.FieldsSeq(clitest.Read(t, path("pruning-committed.txt"))) {
		printed(t, peer(t, "tx", "get", id, "--api", n.api, "-o", "json"), `"committed"`)
	}

	stopAll(t, []*runningNode{n})
	wantHeight(t, tip.Height+1, "--home", n.home)
	if markers := testkit.Must(dirglob.Match(n.home, "ledger/*.pruning")); len(markers) > 0 {
		t.Errorf("%s remains", markers)
	}
}
