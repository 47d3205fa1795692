package node_test

import (
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/dissemination"
	"grapevine/dissemination/fresh"
	"grapevine/internal/test/testkit"
	"grapevine/node"
)

func TestPeerWithoutCatchupNamesTheSetting(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newTestNetwork(t, 2, func(_ int, c *node.Config) {
			c.Protocol.Fresh.Mode = fresh.PushOnly
			c.Protocol.NoCatchup = true
		})
		defer w.stop()
		w.stopNode(1)
		for height := range uint64(dissemination.CatchupGap + 5) {
			w.submit(0, w.tx(fmt.Sprint("missed ", height)))
			w.waitFor(time.Minute, "the block is committed", func() bool { return w.nodes[0].Tip().Height > height })
		}
		time.Sleep(time.Minute) // virtual: push is over

		const cause = "the setting catchup is false"
		log := &testkit.Buffer{}
		w.restart(1, func(c *node.Config) { c.Logger = slog.New(slog.NewTextHandler(log, nil)) })
		w.waitFor(time.Minute, "the peer warns", func() bool { return log.HasLine("WARN", cause) })
		time.Sleep(time.Minute)
		if err := w.nodes[1].Ready(); err == nil || !strings.Contains(err.Error(), cause) {
			t.Errorf("its readiness is %v", err)
		}
		if strings.Count(log.String(), "catch-up is off") != 1 || log.HasLine("catching up") {
			t.Errorf("want one warning, and no progress:\n%s", log)
		}
	})
}
