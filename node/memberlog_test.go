package node_test

import (
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/internal/test/testkit"
	"grapevine/node"
)

func TestLogTellsOfJoinsAndDoesNotWarnOfAMemberThatHasLeft(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var logs [3]testkit.Buffer
		w := openNodes(t, len(logs), usualLink, func(i int, c *node.Config) {
			c.Logger = slog.New(slog.NewTextHandler(&logs[i], nil))
		})
		for i := range logs {
			time.Sleep(time.Second) // each node starts after the one before it
			w.run(i)
		}
		defer w.stop()
		w.awaitAgreement()

		for i, want := range []int{2, 1, 0} {
			if got := strings.Count(logs[i].String(), "member has joined"); got != want {
				t.Errorf("node %d logs %d joins, want %d", i, got, want)
			}
		}

		w.stopNode(0) // the others' bootstrap peer
		time.Sleep(20 * time.Minute)
		if log := logs[1].String(); strings.Contains(log, "cannot connect") || !strings.Contains(log, "member has left") {
			t.Errorf("want the departure, and no warning about connections:\n%s", log)
		}
	})
}
