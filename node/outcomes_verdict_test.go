package node_test

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"grapevine/app"
	"grapevine/block"
	"grapevine/chain"
	"grapevine/internal/app/certificate"
	"grapevine/internal/app/exchange"
	"grapevine/internal/app/outcomes"
	"grapevine/internal/files/dirglob"
	"grapevine/internal/test/simlinks"
	"grapevine/internal/test/testapp"
	"grapevine/internal/test/testkit"
	"grapevine/ledger"
	"grapevine/node"
)

// misreporting has the right hashes, and returns its own code for the payload "pay".
type misreporting struct {
	*testapp.Snapshotting
	code uint32
}

func (m misreporting) Execute(ctx context.Context, b app.Block) (app.Outcome, error) {
	out, err := m.Snapshotting.Execute(ctx, b)
	for i := range out.Results {
		if string(b.Txs[i].Payload) == "pay" {
			out.Results[i].Code = m.code
		}
	}
	return out, err
}

func (w *stateNetwork) misreport(i int) {
	w.reconfigure(i, func(c *node.Config) { c.App = misreporting{w.apps[i], uint32(100 + i)} })
	w.awaitAllNeighbours(i)
}

// closeNetwork closes the network, and lists further members that never report a state.
func (w *stateNetwork) closeNetwork(absent int) {
	steps := []chain.Step{{Action: chain.SetAdmission, Value: 1}}
	for i := max(w.orderers, 1); i < len(w.nodes)+absent; i++ {
		steps = append(steps, chain.Step{Action: chain.AddMember, Key: nodeKey(i).Public()})
	}
	w.include(0, w.change(0, steps...))
}

// spoil commits a block after which some replicas have the same wrong hash, and returns its height.
func (w *stateNetwork) spoil(wrong ...int) uint64 {
	time.Sleep(time.Second)
	height := w.nodes[0].Tip().Height + 1
	for _, i := range wrong {
		w.apps[i].Diverge(height)
	}
	w.grow(1)
	return height
}

// correct resets an application, and corrects its program.
func (w *stateNetwork) correct(i int) {
	w.apps[i].Diverge(0)
	w.apps[i].Restart(0)
}

func (w *stateNetwork) hasConviction(i int) bool {
	_, err := os.Stat(filepath.Join(w.configs[i].Dir, "results", outcomes.ConvictionFile))
	return err == nil
}

func (w *stateNetwork) awaitConviction(i int) {
	w.t.Helper()
	w.awaitProblem(i, 15*time.Second, "orderers have certified")
	w.wantDiverged(i)
}

func (w *stateNetwork) wantDiverged(i int) {
	w.t.Helper()
	_, _, err := w.nodes[i].Query(w.t.Context(), app.Query{}, 0)
	if !strings.Contains(fmt.Sprint(err), "has diverged") || w.nodes[i].APIApp().Status().DivergedAt == 0 {
		w.t.Fatalf("a query at node %d: %v, want that it has diverged", i, err)
	}
}

func (w *stateNetwork) wantServing(nodes ...int) {
	w.t.Helper()
	for _, i := range nodes {
		if err := w.nodes[i].Ready(); err != nil || w.hasConviction(i) {
			w.t.Fatalf("node %d is convicted, or not ready: %v", i, err)
		}
	}
}

func TestLargeWrongReplicaStopsAndAResetRepairsIt(t *testing.T) {
	withEachQuorum(t, func(t *testing.T, w *stateNetwork) {
		w.spoil(2)
		time.Sleep(10 * time.Second)
		w.wantDiverged(2)
		w.wantServing(0, 1, 3)
		if w.hasConviction(2) != (w.orderers > 1) {
			t.Errorf("with %d orderers, it is convicted: %v", w.orderers, w.hasConviction(2))
		}

		w.correct(2)
		w.awaitEqualStates()
		w.wantServing(2)
		w.wantProof(2, w.include(2, w.tx("repaired")))
	})
}

// Two members without an application deny the vote its majority. All peers have pruned, so only a snapshot can repair the replica.
func TestLargeOutnumberedReplicaStopsAndRestoresASnapshot(t *testing.T) {
	for _, ordering := range []string{"bft", "raft"} {
		for _, snapshot := range []string{"below", "at", "above"} {
			t.Run(ordering+", snapshot "+snapshot, func(t *testing.T) {
				o := stateOptions{ordering: ordering, peers: 4, orderers: 4, keep: 1}
				withSnapshots(t, o, func(_ *testing.T, w *stateNetwork) { outnumbered(w, snapshot) })
			})
		}
	}
}

func outnumbered(w *stateNetwork, snapshot string) {
	w.closeNetwork(2)
	w.prunedPeriods()
	for range 2 {
		w.newcomer(withoutApplication)
	}

	if snapshot == "at" {
		time.Sleep(snapshotPeriod)
	}
	height := w.spoil(3)
	w.awaitConviction(3)
	w.awaitProblem(3, 0, "reset the application")
	w.wantRefusal(3, height-1, exchange.Diverged)

	if snapshot == "above" {
		time.Sleep(snapshotPeriod)
		height = w.grow(1)
	}
	if snapshot != "below" {
		w.awaitCertified(0, height)
		w.reconfigure(3, func(c *node.Config) { // it would prefer its own, older snapshot
			testkit.NoError(w.t, os.RemoveAll(filepath.Join(c.Dir, "snapshots")))
		})
		w.awaitConviction(3)
	}
	w.correct(3)
	w.awaitReadyAt(3)
	w.wantServing(0, 1, 2, 3)
	if snapshot != "below" {
		w.wantRefusal(3, height, exchange.NotHeld)
	}

	w.down(4)
	w.down(5)
	w.wantRestores(3, 1)
}

func TestLargeOnlyARepairEndsAConviction(t *testing.T) {
	withSnapshots(t, bftOfFour, func(t *testing.T, w *stateNetwork) {
		w.closeNetwork(2)
		height := w.spoil(3)
		w.awaitConviction(3)
		w.grow(1)
		time.Sleep(time.Second)
		for i := range 3 {
			w.down(i)
		}

		// Alone, it replays with the same program, and its operator vouches for that.
		w.apps[3].Restart(0)
		w.reconfigure(3, func(c *node.Config) { c.AppTrust, c.SnapshotInterval = height, 0 })
		w.wantDiverged(3)
		time.Sleep(time.Minute)
		w.wantDiverged(3)

		// It loses its ledger, and its results. The others return, and do not confirm its state.
		w.reconfigure(3, func(c *node.Config) {
			c.Memory, c.AppTrust = ledger.NewMemory(), height+1
			for _, segment := range testkit.Must(dirglob.Match(filepath.Join(c.Dir, "results"), "*.results")) {
				testkit.NoError(t, os.Remove(segment))
			}
		})
		time.Sleep(10 * time.Second)
		for i := range 3 {
			w.up(i, func(*node.Config) {})
		}
		w.awaitProblem(3, time.Minute, "no quorum of the orderers has confirmed")
		time.Sleep(time.Minute)
		w.awaitProblem(3, 0, "no quorum of the orderers has confirmed")

		// The stored certificate suffices to accept a correct replay.
		for i := range 3 {
			w.down(i)
		}
		w.correct(3)
		w.waitFor(time.Minute, "the verdict ends", func() bool { return !w.hasConviction(3) })
	})
}

// Replica 2 is found by the claims of a busy chain. Replica 3 executes the block when no claim covers it any more.
func TestLargeWrongResultIsNotForgotten(t *testing.T) {
	withSnapshots(t, raftOfFour, func(t *testing.T, w *stateNetwork) {
		w.closeNetwork(2)
		w.misreport(2)
		w.misreport(3)
		w.apps[3].Kill()

		pay := w.include(0, w.tx("pay"))
		height := w.nodes[0].Tip().Height
		for nonce := range uint64(1040) {
			w.commitAt(0, w.sender.SignTx(w.genesis.ID(), block.TxFields{Nonce: nonce, Expiry: nonce + 100}))
		}
		time.Sleep(time.Minute)
		w.awaitProblem(2, 0, fmt.Sprintf("certified other results for block %d:", height))

		w.reconfigure(3, func(*node.Config) { w.apps[3].Restart(height) })
		w.awaitReadyAt(3)
		if _, err := w.proveResult(3, pay); !errors.Is(err, outcomes.ErrContradicted) {
			t.Fatalf("the proof of a wrong result: %v", err)
		}
		w.awaitConviction(3)
	})
}

func TestLargeQuorumOutranksTheMembers(t *testing.T) {
	withSnapshots(t, stateOptions{ordering: "raft", peers: 7, orderers: 3}, func(_ *testing.T, w *stateNetwork) {
		w.closeNetwork(0)
		w.spoil(3, 4, 5, 6)
		for i := 3; i < 7; i++ {
			w.awaitConviction(i)
		}
		time.Sleep(10 * time.Second)
		w.wantServing(0, 1, 2)
	})
}

func TestLargeSingleOrdererConvictsNobody(t *testing.T) {
	withSnapshots(t, aloneOfFour, func(t *testing.T, w *stateNetwork) {
		w.closeNetwork(0)
		w.spoil(0)
		time.Sleep(10 * time.Second)
		w.wantDiverged(0)
		w.wantRefusal(0, 1, exchange.Diverged)
		w.wantServing(1, 2, 3)

		// Nor does the false certificate that a client's request brings.
		w.correct(0)
		w.awaitEqualStates()
		w.tamperWithSigner(0, func(o *certificate.Outcome) { o.Results[0]++ })
		if _, err := w.proveResult(1, w.include(1, w.tx("true"))); !errors.Is(err, outcomes.ErrContradicted) {
			t.Errorf("the proof: %v", err)
		}
		time.Sleep(10 * time.Second)
		w.wantServing(1)
	})
}

func (w *stateNetwork) wantUncertified(height uint64, reason string, orderers int) {
	w.t.Helper()
	for i, n := range w.nodes {
		s := n.APIApp().Status()
		metric := w.series(i)["grapevine_app_uncertified_height"]
		if s.UncertifiedAt != height || metric != float64(height) || strings.Count(s.Uncertified, reason) != orderers {
			w.t.Errorf("node %d reports block %v: %q, want %d orderers with %q at block %d", i, metric, s.Uncertified, orderers, reason, height)
		}
	}
}

func TestLargeSplitOrderersAreReported(t *testing.T) {
	withSnapshots(t, bftOfFour, func(_ *testing.T, w *stateNetwork) {
		height := w.spoil(2, 3)
		time.Sleep(10 * time.Second)
		w.wantServing(0, 1, 2, 3)
		w.wantUncertified(height, "it signs another state hash", 2)

		w.reconfigure(2, func(c *node.Config) {
			w.correct(2)
			c.AppTrust, c.SnapshotInterval = height, 0
		})
		time.Sleep(time.Minute)
		w.awaitConviction(3)
		w.wantServing(0, 1, 2)
		w.wantUncertified(0, "orderer", 0)
	})
}

func TestLargeRandomResultSpoilsOnlyItsBlock(t *testing.T) {
	withSnapshots(t, bftOfFour, func(t *testing.T, w *stateNetwork) {
		for i := range w.nodes {
			w.misreport(i)
		}
		pay := w.include(0, w.tx("pay"))
		height := w.nodes[0].Tip().Height
		w.grow(10)
		time.Sleep(time.Minute)

		w.wantServing(0, 1, 2, 3)
		w.wantUncertified(height, "it signs other results", 3)
		_, err := w.proveResult(0, pay)
		if e, ok := errors.AsType[*outcomes.NoQuorumError](err); !ok || e.IsTemporary() {
			t.Errorf("the proof of a random result: %v", err)
		}
		w.wantProof(0, w.include(0, w.tx("later")))

		w.spoil(3)
		time.Sleep(30 * time.Second)
		w.awaitConviction(3)
	})
}

func TestLargeRandomHashesConvictNobody(t *testing.T) {
	withSnapshots(t, bftOfFour, func(t *testing.T, w *stateNetwork) {
		for i, a := range w.apps {
			a.Kill()
			a.Diverge(uint64(2 + i))
		}
		for range 10 {
			tx := w.tx("random")
			for _, n := range w.nodes {
				n.Offer(time.Now(), []*block.Tx{tx})
			}
			time.Sleep(time.Second)
		}
		for _, a := range w.apps {
			a.Restart(1)
		}
		time.Sleep(time.Minute)

		for i, n := range w.nodes {
			w.awaitProblem(i, 0, "keep its state")
			if w.hasConviction(i) || n.APIApp().Status().UncertifiedAt == 0 {
				t.Errorf("node %d has the status %v", i, n.APIApp().Status())
			}
		}
	})
}

func TestLargeCorrectedOrderersAcquitTheRightReplica(t *testing.T) {
	withSnapshots(t, bftOfFour, func(_ *testing.T, w *stateNetwork) {
		height := w.spoil(0, 1, 2)
		w.awaitConviction(3)
		for i := range 2 {
			w.reconfigure(i, func(c *node.Config) {
				w.correct(i)
				c.AppTrust, c.SnapshotInterval = height, 0
			})
		}
		time.Sleep(2 * time.Minute)
		w.wantServing(0, 1, 3)
		w.awaitConviction(2)
	})
}

func TestLargeFalseClaimsOfAMinorityCauseNoRequests(t *testing.T) {
	withSnapshots(t, bftOfFive, func(t *testing.T, w *stateNetwork) {
		var requests atomic.Int64
		w.tamperWithSigner(0, func(*certificate.Outcome) { requests.Add(1) })
		w.grow(1)
		w.spoil(3, 4)
		time.Sleep(2 * time.Minute)

		requests.Store(0)
		for range 30 {
			w.grow(1)
			time.Sleep(2 * time.Second)
		}
		if got := requests.Load(); got > 2*3 { // the convicted ask every 30 s
			t.Errorf("an orderer gets %d requests in a minute", got)
		}
	})
}

// Two orderers and a member are cut off, and the member is convicted at a height that the recovered chain does not reach.
func TestLargeRecoveryEndsAConviction(t *testing.T) {
	withSnapshots(t, stateOptions{ordering: "raft", peers: 6, orderers: 3}, func(_ *testing.T, w *stateNetwork) {
		w.awaitEqualStates()
		isCutOff := func(a net.Addr) bool { return simlinks.Host(a) < 2 || simlinks.Host(a) == 5 }
		w.partition.Store(new(func(from, to net.Addr) bool { return isCutOff(from) != isCutOff(to) }))
		w.grow(3)
		w.spoil(5)
		w.awaitProblem(5, time.Minute, "orderers have certified")

		var steps []chain.Step
		for i := range 2 {
			w.down(i)
			steps = append(steps, chain.Step{Action: chain.RemoveOrderer, Key: nodeKey(i).Public()},
				chain.Step{Action: chain.AddOrderer, Key: nodeKey(3 + i).Public()})
		}
		w.reconfigure(5, func(c *node.Config) {
			w.correct(5)
			c.Memory = ledger.NewMemory()
		})
		w.replaceLost(2, []int{2}, steps...)
		w.partition.Store(nil)
		w.awaitEqualStates()
		w.wantServing(5)
	})
}
