package node_test

import (
	"fmt"
	"log/slog"
	"net"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/block"
	"grapevine/genesis"
	"grapevine/internal/test/simlinks"
	"grapevine/internal/test/testkit"
	"grapevine/node"
)

// disconnect drops all packets of some nodes.
func (w *testNetwork) disconnect(nodes ...int) {
	isCutOff := func(a net.Addr) bool { return slices.Contains(nodes, simlinks.Host(a)) }
	lost := func(from, to net.Addr) bool { return isCutOff(from) || isCutOff(to) }
	w.partition.Store(&lost)
}

// While enough of four orderers are reachable, no peer says that transactions wait. If too few are, all peers name the missing ones.
func TestLargeMissingOrderersAreReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newRaftNetwork(t, 6, 4)
		defer w.stop()
		logs := []*testkit.Buffer{4: {}, 5: {}}
		for _, i := range []int{4, 5} {
			w.stopNode(i)
			w.restart(i, func(c *node.Config) { c.Logger = slog.New(slog.NewTextHandler(logs[i], nil)) })
			w.registries[i] = w.configs[i].Registry
		}
		w.commit(5, w.tx("the first"), time.Minute)
		id := func(i int) string { return genesis.PeerID(w.configs[i].Key.Public()) }
		leads := func(i, leader int) bool {
			return w.series(i)[fmt.Sprintf("grapevine_orderer_leader{orderer=%q}", id(leader))] == 1
		}
		first := w.producer()
		w.waitFor(5*time.Second, "all peers know the leader", func() bool {
			return !slices.ContainsFunc([]int{0, 1, 2, 3, 4, 5}, func(i int) bool { return !leads(i, first) })
		})
		w.waitFor(5*time.Second, "a peer logs the leader", func() bool { return logs[5].HasLine("the orderers have a leader", "leader="+id(first)) })

		w.disconnect(first)
		w.waitFor(15*time.Second, "a peer logs that the leader is away", func() bool {
			return logs[5].HasLine("level=WARN", "an orderer is away", "orderer="+id(first), "reachable=3", "orderers=4", "threshold=3")
		})
		w.submit(5, w.tx("without the first leader"))
		height := w.nodes[5].Tip().Height
		w.waitFor(10*time.Second, "another orderer leads", func() bool { return w.nodes[5].Tip().Height > height })
		for i := range 100 {
			time.Sleep(500 * time.Millisecond) // virtual
			if reason := w.nodes[5].DegradedReason(); reason != "" {
				t.Fatalf("after %d half seconds without one of four orderers: %s", i, reason)
			}
		}
		if s := w.series(5); s["grapevine_orderers"] != 4 || s["grapevine_orderers_reachable"] != 3 || s["grapevine_orderer_threshold"] != 3 || leads(5, first) {
			t.Errorf("without one of four orderers the metrics are %v", s)
		}

		second := (first + 1) % 4
		w.disconnect(first, second)
		third := (first + 2) % 4
		want := []string{"2 of 4 orderers are reachable, and the quorum is 3: ", id(first)[44:] + " has not been heard for ", id(second)[44:] + " has not been heard for ", "; transactions wait"}
		for _, i := range []int{4, 5, third} {
			w.waitFor(20*time.Second, "peers name the missing orderers", func() bool {
				reason := w.nodes[i].DegradedReason()
				return !slices.ContainsFunc(want, func(t string) bool { return !strings.Contains(reason, t) })
			})
		}
		if err := w.nodes[third].Ready(); err == nil || !strings.Contains(err.Error(), want[0]) {
			t.Errorf("an orderer that cannot order is ready: %v", err)
		}
		if err := w.nodes[5].Ready(); err != nil {
			t.Errorf("a peer that works is not ready: %v", err)
		}
		w.waitFor(5*time.Second, "a peer logs why transactions wait", func() bool { return logs[5].HasLine("transactions wait", want[0]) })

		w.partition.Store(nil)
		w.commit(5, w.tx("all are back"), time.Minute)
		w.waitFor(time.Minute, "no peer reports an orderer any more", func() bool {
			return w.nodes[4].DegradedReason() == "" && w.nodes[third].Ready() == nil && w.series(4)["grapevine_orderers_reachable"] == 4
		})
		w.waitFor(5*time.Second, "a peer logs that all are back", func() bool {
			return logs[5].HasLine("an orderer is back", "orderer="+id(first)) && logs[5].HasLine("transactions are ordered again")
		})
	})
}

// If the orderers do not reach each other, although all other peers reach them, each of them says why it is not ready. The other peers
// report that there are no blocks.
func TestLargeDisconnectedOrderersAreReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newRaftNetwork(t, 6, 4)
		defer w.stop()
		w.commit(5, w.tx("the first"), time.Minute)
		isOrderer := func(a net.Addr) bool { return simlinks.Host(a) < 4 }
		lost := func(from, to net.Addr) bool { return isOrderer(from) && isOrderer(to) }
		w.partition.Store(&lost)
		tx := w.tx("waits")
		w.submit(5, tx)
		w.waitFor(30*time.Second, "no orderer is ready", func() bool {
			return !slices.ContainsFunc(w.nodes[:4], func(nd *node.Node) bool { return nd.Ready() == nil })
		})
		if reason := w.nodes[0].Ready().Error(); !strings.Contains(reason, "the orderers have ordered nothing for 5s: ") || !strings.Contains(reason, "and the quorum is 3") {
			t.Errorf("an orderer that reaches no other is not ready for the reason %q", reason)
		}
		w.waitFor(time.Minute, "the other peers report that there are no blocks", func() bool {
			return strings.Contains(w.nodes[5].DegradedReason(), " orderers are reachable, but have made no block for 3")
		})
		t.Logf("another peer: %s", w.nodes[5].DegradedReason())
		w.partition.Store(nil)
		w.waitFor(time.Minute, "the transaction is committed, and nobody reports a problem", func() bool {
			return w.committedEverywhere([]*block.Tx{tx}) && w.nodes[0].Ready() == nil && w.nodes[5].DegradedReason() == ""
		})
	})
}
