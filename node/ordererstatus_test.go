package node_test

import (
	"context"
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/api"
	"grapevine/block"
	"grapevine/genesis"
	"grapevine/internal/test/simlinks"
	"grapevine/internal/test/testkit"
	"grapevine/node"
	"grapevine/ordering"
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

// muteOrderer is reachable, and does not vote.
type muteOrderer struct{ cfg ordering.ReplicaConfig }

func (*muteOrderer) Receive(block.PublicKey, []byte) error { return nil }

func (*muteOrderer) Run(ctx context.Context, _ ordering.Blocks) error {
	<-ctx.Done()
	return context.Cause(ctx)
}

// equivocate sends Prepares for two blocks at the next height to an orderer.
func (m *muteOrderer) equivocate(to block.PublicKey) {
	state := m.cfg.State()
	for _, id := range []block.ID{{1}, {2}} {
		vote := slices.Concat(binary.BigEndian.AppendUint64([]byte{3}, state.Tip.Height+1), state.Tip.ID[:], make([]byte, 4), id[:], make([]byte, 4))
		signature := m.cfg.Key.Sign(block.DomainVote, state.Rules().Network, vote)
		m.cfg.Send(to, slices.Concat([]byte{2}, vote, []byte{0}, signature[:], make([]byte, 8)))
	}
}

// awaitReady waits until all nodes are ready.
func (w *testNetwork) awaitReady() {
	w.t.Helper()
	w.waitFor(time.Minute, "all nodes are ready", func() bool {
		return !slices.ContainsFunc(w.nodes, func(n *node.Node) bool { return n.Ready() != nil })
	})
}

// commitFor commits a block every two seconds at node 0.
func (w *testNetwork) commitFor(d time.Duration) {
	for end := time.Now().Add(d); time.Now().Before(end); time.Sleep(2 * time.Second) { // virtual
		w.commitAt(0, w.tx("payload"))
	}
}

// An orderer of BFT reports another one that is reachable and does not vote, and that no further one may fail. It stays ready. It reports an
// equivocation with a valid proof, and the chain continues.
func TestLargeFaultyOrdererIsReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mute, log, o := &muteOrderer{}, &testkit.Buffer{}, raftOrdering(4)
		o.Type = "bft"
		w := newNetworkConfigured(t, 4, o, func(i int, c *node.Config) {
			if i == 0 {
				c.Logger = slog.New(slog.NewTextHandler(log, nil))
			} else if i == 3 {
				c.NewConsensus = func(cfg ordering.ReplicaConfig) (ordering.Consensus, error) { mute.cfg = cfg; return mute, nil }
			}
		})
		defer w.stop()
		faulty := string(w.nodes[3].ID())
		metric := func(name string) float64 {
			return w.series(0)[fmt.Sprintf("grapevine_orderer_%s{orderer=%q}", name, faulty)]
		}
		w.awaitReady()
		w.commitFor(5 * time.Second)
		if s := w.nodes[0].APIStatus(); s.Warning != "" || metric("not_voting") != 0 {
			t.Errorf("a few missed votes are a fault: %+v", s)
		}
		w.commitFor(12 * time.Second)
		height := w.nodes[0].Tip().Height
		want := fmt.Sprintf("no further orderer may fail: 3 of 4 are running, and the quorum is 3; %s has not voted for the last %d blocks", faulty[44:], height)
		if s, err := w.nodes[0].APIStatus(), w.nodes[0].Ready(); s.Warning != want || err != nil {
			t.Errorf("the warning is %q, want %q; readiness: %v", s.Warning, want, err)
		}
		if metric("not_voting") != 1 || metric("missed_votes") != float64(height) || w.series(0)["grapevine_orderers_running"] != 3 {
			t.Errorf("the metrics are %v", w.series(0))
		}
		if count := strings.Count(log.String(), `msg="an orderer does not vote" orderer=`+faulty); count != 1 {
			t.Errorf("the log names the orderer %d times:\n%s", count, log.String())
		}

		mute.equivocate(w.configs[0].Key.Public())
		w.waitFor(time.Second, "the equivocation is reported", func() bool { return metric("equivocation_timestamp_seconds") > 0 })
		e := w.nodes[0].APIStatus().BFT.Equivocations[0]
		proof, _ := hex.DecodeString(e.Proof)
		if v, err := ordering.VerifyDoubleVote(w.genesis.ID(), proof); err != nil || v.Orderer != w.configs[3].Key.Public() || e.Orderer != faulty || e.Height != height+1 {
			t.Errorf("the status has %v, which proves %+v: %v", e, v, err)
		}
		w.commitAt(0, w.tx("after the equivocation"))
	})
}

// The status of BFT names the cause of a round change, and each leader is logged once. An orderer that has returned to an idle network
// is not blamed for the votes that it has missed, and blames nobody. An idle orderer is not ready while too few others run.
func TestLargeStoppedOrderersAreReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		logs, o := []*testkit.Buffer{{}, {}, {}, {}}, raftOrdering(4)
		o.Type = "bft"
		w := newNetworkConfigured(t, 4, o, func(i int, c *node.Config) { c.Logger = slog.New(slog.NewTextHandler(logs[i], nil)) })
		defer w.stop()
		w.awaitReady()
		w.commit(0, w.tx("the first"), time.Minute)
		time.Sleep(2 * time.Second) // virtual
		old := w.producer()
		seer, oldID := (old+1)%4, string(w.nodes[old].ID())
		w.stopNode(old)
		for range 7 {
			w.commitAt(seer, w.tx("payload"))
			time.Sleep(2 * time.Second) // virtual
		}
		s := w.nodes[seer].APIStatus()
		c := s.BFT.GetLastChange()
		if c.GetFrom() != oldID || c.To != s.Leader || c.Code != "handed_over" || w.series(seer)[`grapevine_orderer_round_changes_total{reason="handed_over"}`] != 1 {
			t.Errorf("the leader is %s, and the last change %v", s.Leader, c)
		}
		if !strings.HasSuffix(s.Warning, oldID[44:]+" has stopped") {
			t.Errorf("the warning is %q", s.Warning)
		}
		for _, leader := range []string{oldID, s.Leader} {
			if n := strings.Count(logs[seer].String(), " leader="+leader); n != 1 {
				t.Errorf("the leader %s is logged %d times:\n%s", leader, n, logs[seer].String())
			}
		}

		w.restart(old, func(*node.Config) {})
		w.waitFor(time.Minute, "the orderer has caught up", func() bool { return w.nodes[old].Ready() == nil && w.nodes[old].Tip() == w.nodes[seer].Tip() })
		time.Sleep(3 * time.Second) // virtual
		for _, i := range []int{seer, old} {
			if warning := w.nodes[i].APIStatus().Warning; warning != "" {
				t.Errorf("all orderers run, and node %d warns: %s", i, warning)
			}
		}
		if orderers := w.nodes[old].APIStatus().Orderers; slices.ContainsFunc(orderers, func(o api.Orderer) bool { return o.MissedVotes > 0 }) {
			t.Errorf("an orderer counts the votes from before its start as missed: %+v", orderers)
		}

		w.disconnect(old, (old+2)%4)
		w.waitFor(20*time.Second, "the idle orderer is not ready", func() bool {
			err := w.nodes[seer].Ready()
			return err != nil && strings.HasPrefix(err.Error(), "2 of 4 orderers are reachable, and the quorum is 3")
		})
		w.partition.Store(nil)
		w.waitFor(time.Minute, "it is ready again", func() bool { return w.nodes[seer].Ready() == nil })
	})
}
