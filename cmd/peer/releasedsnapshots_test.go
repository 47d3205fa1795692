package main

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"grapevine/cmd/internal/cli"
	"grapevine/cmd/internal/cli/clitest"
	"grapevine/internal/test/testkit"
)

// All that release 0.6.0 stores opens, and its networks continue: see network.md beside the archive.
func TestLargeReleasedSnapshotsOpenAndContinue(t *testing.T) {
	testkit.Slow(t)
	dir := t.TempDir()
	unpack(t, filepath.Join(clitest.Releases, "6-3db2517", "network.tar.gz"), dir)
	path := func(name string) string { return filepath.Join(dir, "home-3db2517", name) }
	releasedStatesContinue(t, path)
}

// releasedStatesContinue checks what the archives of all releases since 0.6.0 have in common.
func releasedStatesContinue(t *testing.T, path func(string) string) {
	releasedFormatsContinue(t, path)
	for name, test := range map[string]func(*testing.T, func(string) string){
		"result proofs":     releasedResultProofsVerify,
		"backups of states": releasedBackupsRebuildStates,
		"certified":         releasedSnapshotsContinue,
		"genesis 5":         releasedABCISnapshotsContinue,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t, path)
		})
	}
}

// emptyKVStore starts examples/kvstore, and returns the flags of a peer that takes its snapshots.
func emptyKVStore(t *testing.T) []string {
	hostPort, _ := loopback(t)
	app := &recordedApp{address: "tcp://" + hostPort}
	app.start(t, kvstore.Path(t), app.address)
	t.Cleanup(app.kill)
	return app.snapshotFlags()
}

func (a *recordedApp) snapshotFlags() []string {
	return []string{"--app", a.address, "--snapshot-interval", "1s"}
}

func (n *runningNode) awaitAppHash(t *testing.T, hash string) {
	t.Helper()
	n.until(t, "the application has the hash "+hash, func(_ bool, status string) bool {
		return strings.Contains(status, `"hash":"`+hash+`"`)
	})
}

func releasedResultProofsVerify(t *testing.T, path func(string) string) {
	genesis := path("certified/peer-0/" + genesisFile)
	for file, want := range map[string]string{
		"result.pem":        `"code":0`,
		"result-failed.pem": `"code":2`,
		"certificate.json":  `"height":4`,
	} {
		printed(t, peer(t, "proof", "verify", path(file), "--genesis", genesis, "-o", "json"), want)
	}
}

// Each restored peer is alone with an empty application. It can then update the backup.
func releasedBackupsRebuildStates(t *testing.T, path func(string) string) {
	rebuild := func(backup string, tip recordedTip, flags []string) {
		home := path("restored-" + backup)
		wantHeight(t, tip.Height, path(backup))
		printed(t, peer(t, "restore", path(backup), "--home", home), "snapshot")

		n, _ := launchMoved(t, home, flags...)
		n.awaitAppHash(t, tip.AppHash)
		stopAll(t, []*runningNode{n})

		peer(t, "backup", path(backup), "--home", home).Want(t, cli.ExitOK)
		wantHeight(t, tip.Height, path(backup))
	}

	rebuild("backup-certified", readTip(t, path("certified-tip.json")), emptyKVStore(t))
	rebuild("backup-five", tipOfFive(t, path), startRecordedApp(t, path, "restored-app", "snapshots").snapshotFlags())
}

func tipOfFive(t *testing.T, path func(string) string) recordedTip {
	return recordedTip{Height: 7, AppHash: strings.TrimSpace(clitest.Read(t, path("five-hash.txt")))}
}

// All applications start empty. Peer 1 has no vote log, peer 2 no ledger, and peer 3 no block 1.
func releasedSnapshotsContinue(t *testing.T, path func(string) string) {
	tip := readTip(t, path("certified-tip.json"))
	wantHeight(t, tip.Height, "--home", path("certified/peer-3"))
	nodes := launchRecorded(t, path("certified"), func() []string { return emptyKVStore(t) }, 0, 1, 2, 3)
	for _, n := range nodes {
		n.awaitReady(t)
	}
	at := "--api=" + nodes[0].api

	checkpoint := strings.TrimSpace(clitest.Read(t, path("checkpoint.txt")))
	printed(t, peer(t, "tx", "watch", "--from", checkpoint, "--to", "5", "--successful", at), "set n 5")
	peer(t, "tx", "submit", "--signed", "--file", path("signed.txt"), "--wait", at).Want(t, cli.ExitOK)
	for _, n := range nodes {
		printed(t, peer(t, "query", "early", "--api", n.api), "bird")
	}
	stopAll(t, nodes)
}

// Peers 0 and 1 continue from their states. Peers 2 and 3 remember their faults until their applications are reset.
func releasedABCISnapshotsContinue(t *testing.T, path func(string) string) {
	tip := tipOfFive(t, path)
	startApp := func(i int) *recordedApp { return startRecordedApp(t, path, fmt.Sprint("five/app-", i), "snapshots") }
	for i, problem := range map[int]string{2: "restore from a snapshot", 3: "the application has diverged"} {
		app := startApp(i)
		n, _ := launchMoved(t, path(fmt.Sprint("five/peer-", i)), append(app.snapshotFlags(), "--alone")...)
		n.awaitProblem(t, problem)
		stopAll(t, []*runningNode{n})
		app.kill()
		testkit.NoError(t, os.RemoveAll(path(fmt.Sprint("five/app-", i))))
	}

	started := 0
	nodes := launchRecorded(t, path("five"), func() []string {
		app := startApp(started)
		started++
		return app.snapshotFlags()
	}, 0, 1, 2, 3)
	for _, n := range nodes {
		n.awaitAppHash(t, tip.AppHash)
		n.awaitReady(t)
	}

	peer(t, "chain", "submit", path("change-five.pem"), "--api", nodes[1].api).Want(t, cli.ExitOK)
	nodes[3].commitOne(t, path("five/client.key"))
	stopAll(t, nodes)
}
