package main

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"grapevine/cmd/internal/cli"
	"grapevine/cmd/internal/cli/clitest"
	"grapevine/internal/test/testkit"
	"grapevine/testnet/local"
)

// All that release 0.8.0 stores opens, and its networks continue: see network.md beside the archive.
func TestLargeReleasedActionsAndAllEarlierFormatsOpen(t *testing.T) {
	testkit.Slow(t)
	for name, test := range map[string]func(*testing.T, func(string) string){
		"since 0.6.0": releasedStatesContinue,
		"since 0.7.0": releasedLinksAndRepairsOpen,
		"since 0.8.0": releasedTestnetsAndResetsOpen,
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir() // these groups change some of the same homes
			unpack(t, filepath.Join(clitest.Releases, "8-126364c", "network.tar.gz"), dir)
			test(t, func(name string) string { return filepath.Join(dir, "home-126364c", name) })
		})
	}
}

// releasedTestnetsAndResetsOpen checks the formats that release 0.8.0 has added.
func releasedTestnetsAndResetsOpen(t *testing.T, path func(string) string) {
	for name, test := range map[string]func(*testing.T, func(string) string){
		"actions":             releasedGrownTestnetContinues,
		"named orderers":      releasedOrderersFindEachOther,
		"snapshots set aside": releasedFailedRestoreOutlastsItsSnapshots,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t, path)
		})
	}
}

// The logs tell the testnet's past. It restarts with its added peer and its links, and "leader" still names the peer that was cut off.
func releasedGrownTestnetContinues(t *testing.T, path func(string) string) {
	n := testnet{path("grown")}
	moveToFreePorts(t, n.dir, 26440, 5)
	t.Cleanup(func() { local.Down(n.dir, 0) })

	leader, partition := 1, "partition: peers 0, 2, 3, 4 | peer 1\n"
	if strings.Contains(n.dir, "home-a197490") {
		leader, partition = 2, "partition: peers 0, 1, 3, 4 | peer 2\n"
	}

	actions := []string{
		">>> start peers 0, 1, 2, 3\n",
		">>> add peer 4: through peer 2\n",
		">>> link peer 4: jitter 7ms, bandwidth 500kbit\n",
		">>> pause peer 4\n",
		">>> resume peer 4\n",
		">>> stop peer 4\n",
		">>> start peer 4\n",
		fmt.Sprintf(">>> cut peer %d; %s", leader, partition),
		">>> kill peers 0, 1, 2, 3, 4\n",
	}
	n.prints(t, "logs", actions...)

	// Release 0.8.0 took accepted_ms from the time at which the line was written. It is now the line's own field latency.
	corrected := strings.NewReplacer("51.263", "49.08", "44.658", "44.124", "49.291", "40.261", "121.498", "116.277")
	n.printsJSON(t, corrected.Replace(clitest.Read(t, path("grown-story.json"))), "story", "3")

	n.prints(t, "up --timeout="+hang.String(), "still partitioned")
	n.prints(t, "status", "link of peer 4: latency 5ms, jitter 7ms, bandwidth 500kbit", partition)
	if keep := n.statusOf(t, 4).Keep; keep != "2GB" {
		t.Errorf("the added peer keeps %q: want 2GB", keep)
	}
	n.submitTo(t, 4, "without the former leader")

	n.prints(t, "heal leader")
	n.submitTo(t, leader, "through the former leader")
	n.prints(t, "logs", append(actions, fmt.Sprint(">>> heal peer ", leader))...)
}

// printsJSON checks that a command's output has all fields and values of a recorded one.
func (n testnet) printsJSON(t *testing.T, recorded string, args ...string) {
	t.Helper()
	out := n.do(t, append(args, "-o", "json")...).Want(t, cli.ExitOK).Out

	var got, want any
	testkit.NoError(t, json.Unmarshal([]byte(out), &got))
	testkit.NoError(t, json.Unmarshal([]byte(recorded), &want))
	if !includesJSON(got, want) {
		t.Errorf("%q prints\n%s\nwant\n%s", args, out, recorded)
	}
}

// The only bootstrap peer stays down, so the other three orderers have only the file neighbours.
func releasedOrderersFindEachOther(t *testing.T, path func(string) string) {
	n := testnet{path("named")}
	moveToFreePorts(t, n.dir, 26460, 4)
	t.Cleanup(func() { local.Down(n.dir, 0) })

	n.prints(t, "start 1 2 3 --timeout="+hang.String())
	n.submitTo(t, 1, "without the bootstrap peer")
}

func releasedFailedRestoreOutlastsItsSnapshots(t *testing.T, path func(string) string) {
	launchWithRecordedApp(t, path, "unreadable-reset", "unreadable-app").awaitFailedRestore(t)

	if _, err := os.Stat(path("unreadable-reset/snapshots/snapshots.old-1")); err != nil {
		t.Errorf("the snapshots that were set aside are gone: %v", err)
	}
}
