package story

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"grapevine/cmd/peer/internal/account"
	"grapevine/internal/test/testkit"
	"grapevine/testnet/local"
	"grapevine/testnet/report"
)

// released has the logs of a testnet of 0.8.0 with four orderers. The leader was stopped before the blocks 2 and 3, which several orderers
// call their own. Peer 4 was added before block 4.
const released = "testdata/0.8.0"

func releasedPeers() (peers []local.Peer) {
	for i := range 5 {
		peers = append(peers, local.Peer{Index: i, Home: filepath.Join(released, fmt.Sprint("peer-", i))})
	}
	return peers
}

func TestLogsOfTheLastReleaseGiveAStory(t *testing.T) {
	for height, want := range map[uint64][]string{
		1: {"4 of 4 peers", "peer 2        own   ", "Peer 4 was not a member until "},
		2: {"4 of 4 peers", "do not tell which orderer made the block", "Push missed peer 2: it was down"},
		4: {"5 of 5 peers", "peer 1     own   ", "└─ peer 3  push  266 ms"},
	} {
		var text strings.Builder
		testkit.NoError(t, testkit.Must(Read(released, releasedPeers(), height)).Write(&text))
		for _, part := range want {
			if !strings.Contains(text.String(), part) {
				t.Errorf("the story lacks %q:\n%s", part, &text)
			}
		}
		if strings.Count(text.String(), " own ") > 1 || strings.Contains(text.String(), "−") {
			t.Errorf("the story has several producers, or a push before the block:\n%s", &text)
		}
	}
}

func TestLogsOfTheLastReleaseGiveAReportWithoutTheNewcomersTimes(t *testing.T) {
	var paths []string
	for _, p := range releasedPeers() {
		paths = append(paths, p.Log())
	}

	for name, run := range map[string]*account.Run{
		"with the actions": testkit.Must(account.ReadTestnet(released, releasedPeers(), nil)),
		"files alone":      testkit.Must(account.ReadFiles(paths)),
	} {
		blocks := report.Merge(account.Facts(run.Blocks))
		if len(blocks) != 4 {
			t.Fatalf("%s: %d blocks, want 4", name, len(blocks))
		}
		if b := blocks[0]; b.Peers != 5 || b.Push != 3 || b.Newcomers != 1 || b.Max > 1000 || b.Producer == "" {
			t.Errorf("%s: block 1 is %+v: want three pushes within a second, a newcomer, and a producer", name, b)
		}
	}
}
