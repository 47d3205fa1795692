package node_test

import (
	"fmt"
	"log/slog"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/block"
	"grapevine/internal/test/simlinks"
	"grapevine/internal/test/testkit"
	"grapevine/node"
)

// countDegraded returns how many nodes, except for the orderer, report a reason that contains a text. If the text is
// empty, it returns how many nodes report no reason.
func (w *testNetwork) countDegraded(reason string) (n int) {
	for i, nd := range w.nodes {
		if i > 0 && reason != "" && strings.Contains(nd.DegradedReason(), reason) || i > 0 && reason == "" && nd.DegradedReason() == "" {
			n++
		}
	}
	return n
}

// If the orderer is partitioned from the network, the other nodes report this within seconds, although its
// connections stay open for half a minute. They report it until the orderer returns, and remain ready.
func TestLargeDisconnectedOrdererIsReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newTestNetwork(t, 4, nil)
		defer w.stop()
		for range 60 { // the orderer is alive, with or without transactions
			time.Sleep(500 * time.Millisecond) // virtual
			if got := w.countDegraded(""); got != 3 {
				t.Fatalf("%d of 3 nodes report no problem while the orderer is alive: %q", got, w.nodes[1].DegradedReason())
			}
		}
		w.disconnect(0)
		took := w.waitFor(15*time.Second, "all nodes report the orderer", func() bool { return w.countDegraded("the orderer has not been heard for ") == 3 })
		t.Logf("reported after %v: %s", took, w.nodes[1].DegradedReason())
		for range 200 { // meanwhile its connections end, and it becomes suspect and then dead
			time.Sleep(500 * time.Millisecond) // virtual
			if got := w.countDegraded("; transactions wait"); got != 3 {
				t.Fatalf("%d of 3 nodes still report the orderer: %q", got, w.nodes[1].DegradedReason())
			}
			if err := w.nodes[1].Ready(); err != nil {
				t.Fatalf("a working node is not ready: %v", err)
			}
		}
		if w.nodes[0].DegradedReason() != "" {
			t.Errorf("the orderer reports itself: %q", w.nodes[0].DegradedReason())
		}
		w.partition.Store(nil)
		w.waitFor(2*time.Minute, "no node reports the orderer any more", func() bool { return w.countDegraded("") == 3 })
		tx := w.tx("after")
		w.submit(1, tx)
		w.waitFor(30*time.Second, "the transaction is committed", func() bool { return w.committedEverywhere([]*block.Tx{tx}) })
	})
}

// If an orderer is running but does not sign, here because its lock is missing, the other nodes report this as soon
// as transactions have waited too long.
func TestLargeIdleOrdererIsReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newTestNetwork(t, 3, func(i int, c *node.Config) {
			if i == 0 {
				c.Dir = t.TempDir()
			}
		})
		defer w.stop()
		time.Sleep(2 * time.Minute) // virtual
		if got := w.countDegraded(""); got != 2 {
			t.Errorf("%d of 2 nodes report no problem while no transaction waits: %q", got, w.nodes[1].DegradedReason())
		}
		w.submit(1, w.tx("waits"))
		took := w.waitFor(time.Minute, "all nodes report the idle orderer", func() bool { return w.countDegraded("the orderer is reachable, but has made no block for 3") == 2 })
		if took < 25*time.Second {
			t.Errorf("after %v: %s", took, w.nodes[1].DegradedReason())
		}
	})
}

func TestStoppedOrdererIsReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newTestNetwork(t, 3, nil)
		defer w.net.Close()
		w.stopNode(0)
		w.waitFor(5*time.Second, "all nodes report the stopped orderer", func() bool { return w.countDegraded("the orderer has stopped, as it announced ") == 2 })
		w.stopNode(1)
		w.restart(1, func(c *node.Config) { c.Bootstrap = w.nodes[2].Addrs() })
		w.waitFor(30*time.Second, "a node that never knew the orderer reports it", func() bool {
			return strings.HasPrefix(w.nodes[1].DegradedReason(), "the orderer has ")
		})
		t.Log(w.nodes[1].DegradedReason())
		w.stopNode(1)
		w.stopNode(2)
	})
}

// A peer with bootstrap addresses that has never connected to another peer is not ready. A peer without such
// addresses is ready, and so is a peer that was connected before and has no neighbours now.
func TestNeverConnectedPeerIsNotReady(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newTestNetwork(t, 3, nil)
		defer w.net.Close()
		at := w.nodes[1].Addrs()
		for i := range w.nodes {
			w.stopNode(i)
		}
		w.restart(2, func(c *node.Config) { c.Bootstrap = at }) // without a data directory the peer has no saved neighbours
		time.Sleep(time.Minute)                                 // virtual
		if err := w.nodes[2].Ready(); err == nil || !strings.Contains(err.Error(), "has never found another: none of the 1 that bootstrap names has answered") {
			t.Errorf("never connected: %v", err)
		}
		w.restart(1, func(c *node.Config) { c.Bootstrap = nil })
		synctest.Wait()
		if err := w.nodes[1].Ready(); err != nil {
			t.Errorf("a peer without bootstrap addresses is not ready: %v", err)
		}
		w.waitFor(time.Minute, "the two are connected", func() bool { return len(w.nodes[2].Neighbours()) == 1 })
		w.waitFor(15*time.Second, "the connected peer has heard of no chain, and is ready", func() bool { return w.nodes[2].Ready() == nil })
		w.stopNode(1)
		time.Sleep(time.Minute) // virtual
		if err := w.nodes[2].Ready(); err != nil || len(w.nodes[2].Neighbours()) != 0 {
			t.Errorf("alone again, with %d neighbours, and not ready: %v", len(w.nodes[2].Neighbours()), err)
		}
		w.stopNode(2)
	})
}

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
