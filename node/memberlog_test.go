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
			if i > 0 {
				c.Dir = t.TempDir()
			}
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

		w.stopNodes(1, 2)
		w.startNodes(1)
		time.Sleep(time.Second)
		w.startNodes(2)
		testkit.Wait(t, "node 1 knows node 2 again", func() bool { return len(w.nodes[1].Neighbours()) == 1 })
		time.Sleep(time.Minute)
		if got := strings.Count(logs[1].String(), "member has joined"); got != 1 {
			t.Errorf("after the restarts, node 1 has logged %d joins", got)
		}
	})
}
