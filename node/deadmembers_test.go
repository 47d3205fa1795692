package node_test

import (
	"fmt"
	"log/slog"
	"regexp"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/internal/test/testkit"
	"grapevine/node"
)

// The connection to the member outlasts the cut.
func TestPushFollowsTheDeathAndReturnOfAMember(t *testing.T) {
	testkit.Slow(t)
	synctest.Test(t, func(t *testing.T) {
		log := &testkit.Buffer{}
		w := newTestNetwork(t, 3, func(i int, c *node.Config) {
			c.Protocol.Fresh.Fanout = 1
			if i == 0 {
				c.LogGossip = true
				c.Logger = slog.New(slog.NewTextHandler(log, nil))
			}
		})
		defer w.stop()
		w.awaitAgreement()

		member := string(w.nodes[2].ID())
		awaitLine := func(message string) {
			line := fmt.Sprintf("%q peer=%s", message, member)
			w.waitFor(time.Minute, message, func() bool { return strings.Contains(log.String(), line) })
			synctest.Wait()
		}
		pushToMember := regexp.MustCompile(`"block pushed".*` + member)
		isChosen := func() bool {
			w.commitAt(0, w.tx(fmt.Sprint(w.nodes[0].Tip().Height)))
			return pushToMember.MatchString(log.String())
		}

		w.disconnect(2)
		awaitLine("member is dead")
		for range 12 {
			if isChosen() {
				t.Fatal("the orderer has pushed a block to the dead member")
			}
		}

		w.partition.Store(nil)
		awaitLine("member is back")
		w.waitFor(time.Minute, "push chooses the member again", isChosen)
		w.awaitAgreement()
	})
}
