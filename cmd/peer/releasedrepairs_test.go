package main

import (
	"encoding/json"
	"fmt"
	"net/http"
	"path/filepath"
	"strings"
	"testing"

	"grapevine/cmd/internal/cli"
	"grapevine/cmd/internal/cli/clitest"
	"grapevine/internal/files/dirglob"
	"grapevine/internal/files/homefile"
	"grapevine/internal/test/testkit"
	"grapevine/testnet/local"
)

// What release 0.7.0 stores for the first time opens: see network.md beside the archive. Its other formats are those of 0.6.0.
func TestLargeReleasedLinksAndRepairsOpen(t *testing.T) {
	testkit.Slow(t)
	dir := t.TempDir()
	unpack(t, filepath.Join(clitest.Releases, "7-a0328b3", "network.tar.gz"), dir)
	path := func(name string) string { return filepath.Join(dir, "home-a0328b3", name) }
	releasedLinksAndRepairsOpen(t, path)
}

// releasedLinksAndRepairsOpen checks the formats that release 0.7.0 has added.
func releasedLinksAndRepairsOpen(t *testing.T, path func(string) string) {
	for name, test := range map[string]func(*testing.T, func(string) string){
		"links":               releasedLinksHold,
		"results of a backup": releasedBackupHasItsResults,
		"verdict of a backup": releasedBackupHasItsVerdict,
		"dispute":             releasedDisputeStands,
		"failed restore":      releasedFailedRestoreIsRemembered,
		"interrupted restore": releasedMarkerCoversOnlyItsHeights,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t, path)
		})
	}
}

// moveToFreePorts replaces the ports of a recorded testnet, which are consecutive.
func moveToFreePorts(t *testing.T, dir string, firstPort, peers int) {
	var pairs []string
	for i, free := range testkit.Must(local.FreePorts(2 * peers)) {
		for _, before := range []string{"127.0.0.1:", "/udp/", "/tcp/"} {
			pairs = append(pairs, fmt.Sprint(before, firstPort+i), fmt.Sprint(before, free))
		}
	}

	ports := strings.NewReplacer(pairs...)
	for _, pattern := range []string{"testnet.json", "testnet-links/links.json", "peer-*/" + configFile, "peer-*/" + homefile.Neighbours} {
		for _, file := range testkit.Must(dirglob.Match(dir, pattern)) {
			clitest.Write(t, ports.Replace(clitest.Read(t, file)), file)
		}
	}
}

// Peer 2 is still cut off, and its pending transactions are committed in order when the cut heals.
func releasedLinksHold(t *testing.T, path func(string) string) {
	n := testnet{path("linked")}
	moveToFreePorts(t, n.dir, 26400, 3)
	t.Cleanup(func() { local.Down(n.dir, 0) })
	timeout := " --timeout=" + hang.String()

	const usual = "latency 20ms, bandwidth 20mbit,50mbit, queue 50ms\n"
	const narrow = "link of peer 1: latency 40ms, bandwidth 5mbit, queue 50ms, loss 1%\n"
	n.prints(t, "up"+timeout, "still partitioned")
	n.prints(t, "status", usual, narrow, "partition: peers 0, 1 | peer 2\n")
	cutOff := n.statusOf(t, 2)
	if cutOff.Height != 1 || cutOff.PoolTxs != 30 || cutOff.Mode != "pull" {
		t.Errorf("peer 2 has the status %v: want height 1, 30 pending transactions, and the mode pull", cutOff)
	}

	n.prints(t, "heal", "link of each peer: "+usual)
	rest := peer(t, "tx", "watch", "--from", "3", "--count", "30", "-o", "json", "--dir", n.dir, "--peer", "0").Want(t, cli.ExitOK).Out
	for id := range strings.FieldsSeq(clitest.Read(t, path("linked-pending.txt"))) {
		at := strings.Index(rest, id)
		if at < 0 {
			t.Fatalf("transaction %s is missing, or out of order", id)
		}
		rest = rest[at:]
	}
}

// launchWithRecordedApp starts a home without its network, and an application with the state in a directory.
func launchWithRecordedApp(t *testing.T, path func(string) string, home, stateDir string) *runningNode {
	app := startRecordedApp(t, path, stateDir, "snapshots")
	n, _ := launchMoved(t, path(home), append(app.snapshotFlags(), "--alone")...)
	return n
}

// The application starts from the snapshot of the last block, so only the backup can give these results.
func releasedBackupHasItsResults(t *testing.T, path func(string) string) {
	wantHeight(t, 4, path("backup-results"))
	peer(t, "restore", path("backup-results"), "--home", path("with-results")).Want(t, cli.ExitOK)
	n := launchWithRecordedApp(t, path, "with-results", "with-results-app")
	n.appHashAt(t, 4)

	recorded := json.NewDecoder(strings.NewReader(clitest.Read(t, path("results.json"))))
	for height := 1; height <= 4; height++ {
		var got, want any
		testkit.NoError(t, recorded.Decode(&want))
		response := testkit.Must(http.Get(fmt.Sprintf("http://%s/v1/blocks/%d?results=true&txs=full", n.api, height)))
		testkit.NoError(t, json.NewDecoder(response.Body).Decode(&got))
		response.Body.Close()

		if !includesJSON(got, want) {
			t.Errorf("block %d is\n%v\nwant\n%v", height, got, want)
		}
	}

	stopAll(t, []*runningNode{n})
	peer(t, "backup", path("backup-results"), "--home", n.home).Want(t, cli.ExitOK)
}

func releasedBackupHasItsVerdict(t *testing.T, path func(string) string) {
	peer(t, "restore", path("backup-diverged"), "--home", path("with-verdict")).Want(t, cli.ExitOK)
	n := launchWithRecordedApp(t, path, "with-verdict", "five/app-3")
	n.awaitProblem(t, "the application has diverged")
}

// The orderer is down, so the member knows of the dispute only from its file.
func releasedDisputeStands(t *testing.T, path func(string) string) {
	n := launchWithRecordedApp(t, path, "disputed/peer-1", "disputed/app-1")
	n.until(t, "the status names the dispute", func(_ bool, status string) bool {
		return strings.Contains(status, "has computed another state")
	})
}

func releasedFailedRestoreIsRemembered(t *testing.T, path func(string) string) {
	peer(t, "backup", path("backup-unreadable"), "--home", path("unreadable")).Want(t, cli.ExitOK, "a restore has failed")
	printed(t, peer(t, "ledger", "verify", path("backup-unreadable")), "of height 2, certified")

	launchWithRecordedApp(t, path, "unreadable", "unreadable-app").awaitFailedRestore(t)
}

func (n *runningNode) awaitFailedRestore(t *testing.T) {
	t.Helper()
	n.until(t, "the status names the failure", func(_ bool, status string) bool {
		return strings.Contains(status, "pruning has stopped: restoring the snapshot at height 4")
	})
}

// The marker lists height 6. If its content were not understood, it would cover the whole state of height 7 too.
func releasedMarkerCoversOnlyItsHeights(t *testing.T, path func(string) string) {
	n := launchWithRecordedApp(t, path, "five/peer-2", "five/app-2")
	n.awaitProblem(t, "its restore from a snapshot is incomplete, and it reports height 6")
	stopAll(t, []*runningNode{n})

	n = launchWithRecordedApp(t, path, "five/peer-2", "five/app-0")
	n.awaitAppHash(t, tipOfFive(t, path).AppHash)
	if homefile.Exists(n.home, homefile.Restoring) {
		t.Errorf("%s remains", homefile.Restoring)
	}
}
