package main

import (
	"strings"
	"testing"

	"grapevine/cmd/internal/cli"
	"grapevine/internal/test/testkit"
)

func TestShapesOfLoad(t *testing.T) {
	testkit.Slow(t)
	peer := built.Path(t)
	common := []string{"bench", "--throughput", "--peer-binary", peer, "--rate", "100", "--duration", "200ms"}
	for want, args := range map[string][]string{
		"Ratio of client to batches":                         {"--shape", "client", "--pairs", "1"},
		"Ratio of single to batches":                         {"--shape", "single", "--pairs", "1"},
		"Ratio of peer to baseline":                          {"--shape", "followers", "--pairs", "1", "--baseline", peer},
		"Medians and ranges of 2 runs":                       {"--shape", "senders", "--runs", "2"},
		"| Grapevine | 100 |":                                {"--shape", "restarted", "--fill", "50"},
		"| committed, 99 % within | changes of the leader |": {"--shape", "open-loop"},
	} {
		if r := lab(t, append(common, args...)...).Want(t, cli.ExitOK); !strings.Contains(r.Out, want) {
			t.Errorf("%q: no %q in\n%s", args, want, r.Out)
		}
	}
}

func TestRunsAreRefusedWhereTheyWouldBeIgnored(t *testing.T) {
	for _, flags := range []string{"", "--throughput --abci 3", "--throughput --orderers 4 --pairs 3"} {
		lab(t, strings.Fields("bench --runs 3 "+flags)...).Want(t, cli.ExitUsage, "--runs")
	}
}
