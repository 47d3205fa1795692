package node_test

import (
	"log/slog"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/internal/test/simlinks"
	"grapevine/internal/test/testapp"
	"grapevine/internal/test/testkit"
	"grapevine/node"
)

// The member's links work, so it is the window that would refuse the import.
func TestLargeOnlyThePoolLimitsAPeerWithoutAQuorum(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newNetworkOnDisk(t, 3)
		defer w.stop()
		w.commit(1, w.tx("first"), time.Minute)
		w.disconnect(0)
		w.waitFor(time.Minute, "the member misses the orderer", func() bool { return w.nodes[1].DegradedReason() != "" })

		c := w.sequenceAt(1, 50_000)
		for range 8 {
			c.send(10)
		}
		if c.refused > 0 {
			t.Errorf("%d transactions are refused, and %d accepted", c.refused, c.accepted)
		}

		w.partition.Store(nil)
		c.wantOrder()
	})
}

// The member needs many seconds for the blocks that it has missed.
func TestLargeMemberThatIsBehindSaysSo(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const member = 2
		log := &testkit.Buffer{}
		w := newNodesOnLinks(t, 3, 2_000_000, func(i int, c *node.Config) {
			if i == member {
				c.Logger = slog.New(slog.NewTextHandler(log, nil))
			}
		})
		defer w.stop()
		w.commit(0, w.tx("first"), time.Minute)
		w.awaitReady()

		w.disconnect(member)
		for range 60 {
			w.commitAt(1, w.tx(strings.Repeat("x", 60_000)))
		}
		w.partition.Store(nil)

		n := w.nodes[member]
		w.waitFor(time.Minute, "the member says that it is behind", func() bool { return strings.Contains(n.DegradedReason(), "is behind") })
		if err := n.Ready(); err != nil {
			t.Errorf("the member is not ready: %v", err)
		}
		if got := w.series(member)["grapevine_behind"]; got != 1 {
			t.Errorf("the metric is %v while the member is behind", got)
		}

		w.waitFor(2*time.Minute, "the member has caught up", func() bool { return n.Tip() == w.nodes[0].Tip() && n.DegradedReason() == "" })
		if got := w.series(member)["grapevine_behind"]; got != 0 {
			t.Errorf("the metric is %v at the tip", got)
		}
		if count := strings.Count(log.String(), `level=WARN msg="this node is behind"`); count != 1 {
			t.Errorf("the member has warned %d times:\n%s", count, log.String())
		}
	})
}

// untilNoticed is the time after which every peer has noticed an outage.
const untilNoticed = 15 * time.Second

// The orderer's last allowance outlives it.
func TestLargeAllowanceDoesNotLimitAPeerWithoutAQuorum(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const member = 4
		w, _ := meshWithRules(t, 5, func(_ int, c *node.Config) { c.App = new(testapp.App) })
		defer w.stop()
		w.disconnect(member)
		time.Sleep(untilNoticed) // virtual

		stop := w.usersAt(member, 400, 50)
		time.Sleep(4 * time.Second) // virtual
		if u := stop(); u.refused > 0 {
			t.Error(u)
		}
	})
}

// The line between two sites fails. The orderers hear of each other through a member, but cannot vote together.
func TestLargeOnlyThePoolLimitsAnOrdererThatIsApartFromItsQuorum(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const orderers = 4
		w, _ := meshWithRules(t, orderers+1, asItIs)
		defer w.stop()
		w.partition.Store(new(func(from, to net.Addr) bool {
			a, b := simlinks.Host(from), simlinks.Host(to)
			return a < orderers && b < orderers && a/2 != b/2
		}))
		time.Sleep(time.Minute) // virtual

		c := w.sequenceAt(0, 50_000)
		for range 8 {
			c.send(10)
		}
		if c.refused > 0 {
			t.Errorf("%d transactions are refused, and %d accepted; the status: %s", c.refused, c.accepted, w.nodes[0].DegradedReason())
		}
	})
}

// The line between two sites fails, each with two orderers. A member hears all four, but no block can be made.
func TestLargeOnlyThePoolLimitsAMemberBetweenSplitOrderers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const orderers, member = 4, 4
		w, _ := meshWithRules(t, orderers+1, asItIs)
		defer w.stop()
		w.partition.Store(new(func(from, to net.Addr) bool {
			a, b := simlinks.Host(from), simlinks.Host(to)
			return a < orderers && b < orderers && a/2 != b/2
		}))
		time.Sleep(time.Minute) // virtual

		c := w.sequenceAt(member, 50_000)
		c.send(1)
		time.Sleep(20 * time.Second) // virtual
		for range 8 {
			c.send(10)
		}
		if c.refused > 0 {
			t.Errorf("%d transactions are refused, and %d accepted", c.refused, c.accepted)
		}
		if reason := w.nodes[member].DegradedReason(); !strings.Contains(reason, "4 of 4 orderers are reachable, but have made no block") {
			t.Errorf("the status is %q", reason)
		}
	})
}
