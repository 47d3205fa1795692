package node_test

import (
	"fmt"
	"log/slog"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/internal/test/simlinks"
	"grapevine/internal/test/testkit"
	"grapevine/node"
)

// Two orderers hear of each other through the others, and cannot connect. Each names the other one, although the chain is idle.
func TestLargeOrderersWithoutAConnectionAreReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		logs, o := []*testkit.Buffer{{}, {}, {}, {}}, raftOrdering(4)
		o.Type = "bft"
		w := newNetworkConfigured(t, 4, o, func(i int, c *node.Config) { c.Logger = slog.New(slog.NewTextHandler(logs[i], nil)) })
		defer w.stop()
		w.awaitReady()
		isApart := func(a net.Addr) bool { return simlinks.Host(a) == 2 || simlinks.Host(a) == 3 }
		lost := func(from, to net.Addr) bool { return isApart(from) && isApart(to) }
		w.partition.Store(&lost)
		for _, pair := range [][2]int{{2, 3}, {3, 2}} {
			i, other := pair[0], string(w.nodes[pair[1]].ID())
			w.waitFor(2*time.Minute, "the log names the other orderer", func() bool {
				return strings.Contains(logs[i].String(), `msg="this orderer has no connection to another one" orderer=`+other)
			})
			want := "no further orderer may fail: 3 of 4 are running, and the quorum is 3; " + other[44:] + " has no connection to this orderer"
			if got := w.nodes[i].APIStatus().Warning; got != want || w.series(i)[fmt.Sprintf("grapevine_orderer_not_connected{orderer=%q}", other)] != 1 {
				t.Errorf("the warning is %q, want %q; the metrics are %v", got, want, w.series(i))
			}
		}
		if warning := w.nodes[0].APIStatus().Warning; warning != "" {
			t.Errorf("an orderer with all connections warns: %s", warning)
		}
		w.partition.Store(nil)
		w.waitFor(time.Minute, "the two are connected", func() bool { return strings.Contains(logs[2].String(), "an orderer takes part again") })
	})
}

// A member and an orderer that reach nobody say so, and do not advise a recovery.
func TestLargePeerWithoutNeighboursBlamesNoOrderer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newBFTNetwork(t, 5, 4)
		defer w.stop()
		w.awaitReady() // an orderer that has not ended its start has no record, and reports that first
		w.commit(4, w.tx("the first"), time.Minute)
		w.disconnect(3, 4)
		w.waitFor(time.Minute, "the member notices", func() bool { return w.nodes[4].DegradedReason() != "" })
		if reason := w.nodes[4].DegradedReason(); strings.Contains(reason, "recover") {
			t.Errorf("before its connections have ended, the member reports %q", reason)
		}
		for _, i := range []int{3, 4} {
			log := &testkit.Buffer{}
			w.stopNode(i)
			w.restart(i, func(c *node.Config) { c.Logger = slog.New(slog.NewTextHandler(log, nil)) })
			time.Sleep(30 * time.Second) // virtual
			reason := w.nodes[i].DegradedReason()
			if !strings.HasPrefix(reason, "this peer has no neighbours (dialling ") || !strings.Contains(log.String(), "this peer has no neighbours") ||
				strings.Contains(reason+log.String(), "recover") || strings.Contains(log.String(), "an orderer is away") {
				t.Errorf("node %d reports %q, and has logged:\n%s", i, reason, log.String())
			}
		}
	})
}

// The first orderer of a new network counts no other one as running, and then says what it waits for.
func TestLoneOrdererSaysThatItLacksAQuorum(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := raftOrdering(4)
		o.Type = "bft"
		w := newTestNetwork(t, 1, func(_ int, c *node.Config) { c.Genesis, c.Dir = genesisOrderedBy(t, o), t.TempDir() })
		defer w.stop()
		w.waitFor(time.Minute, "it names the quorum", func() bool {
			if warning := w.nodes[0].APIStatus().Warning; warning != "" {
				t.Fatalf("the warning is %q", warning)
			}
			return strings.Contains(fmt.Sprint(w.nodes[0].Ready()), "no quorum")
		})
	})
}
