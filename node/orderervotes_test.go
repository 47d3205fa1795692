package node_test

import (
	"context"
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/api"
	"grapevine/block"
	"grapevine/internal/test/testkit"
	"grapevine/node"
	"grapevine/ordering"
)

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
