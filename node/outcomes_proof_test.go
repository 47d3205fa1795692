package node_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"grapevine/block"
	"grapevine/chain"
	"grapevine/genesis"
	"grapevine/internal/app/certificate"
	"grapevine/internal/app/exchange"
	"grapevine/internal/app/outcomes"
	"grapevine/internal/test/testapp"
	"grapevine/internal/test/testkit"
	"grapevine/node"
	"grapevine/p2p"
	"grapevine/proof"
)

// Networks that keep all blocks.
var (
	bftOfFour   = stateOptions{ordering: "bft", peers: 4, orderers: 4}
	bftOfFive   = stateOptions{ordering: "bft", peers: 5, orderers: 4}
	raftOfFour  = stateOptions{ordering: "raft", peers: 4, orderers: 3}
	aloneOfFour = stateOptions{peers: 4}
)

func withEachQuorum(t *testing.T, story func(*testing.T, *stateNetwork)) {
	for name, o := range map[string]stateOptions{"bft": bftOfFour, "raft": raftOfFour, "one orderer": aloneOfFour} {
		t.Run(name, func(t *testing.T) { withSnapshots(t, o, story) })
	}
}

func withoutApplication(c *node.Config) { c.App, c.SnapshotInterval = nil, 0 }

func (w *stateNetwork) reconfigure(i int, change func(*node.Config)) {
	w.down(i)
	w.up(i, change)
	w.registries[i] = w.configs[i].Registry
}

// include commits a transaction through a node.
func (w *stateNetwork) include(i int, tx *block.Tx) *block.Tx {
	w.t.Helper()
	w.awaitReadyAt(i)
	w.submit(i, tx)
	for _, i := range w.running() {
		w.waitFor(time.Minute, "the transaction is committed", func() bool { return testkit.Must(w.nodes[i].Ledger().HasTx(tx.ID())) })
	}
	return tx
}

func (w *stateNetwork) proveResult(i int, tx *block.Tx) (*proof.Result, error) {
	place := testkit.Must(w.nodes[i].Ledger().FindTx(tx.ID()))
	return node.ProverOf(w.nodes[i]).ProveResult(w.t.Context(), place)
}

// wantProof checks that a node proves the true result, in a file that verifies with the genesis alone.
func (w *stateNetwork) wantProof(i int, tx *block.Tx) *proof.Result {
	w.t.Helper()
	made, err := w.proveResult(i, tx)
	testkit.NoError(w.t, err)
	p := testkit.Must(proof.ParseResultText(made.Text()))
	testkit.NoError(w.t, p.Verify(chain.AtGenesis(w.genesis)))

	if want := testapp.Result(tx); p.Tx.ID() != tx.ID() || p.Code != want.Code || !bytes.Equal(p.Data, want.Data) {
		w.t.Fatalf("node %d proves code %d and data %q, want %+v", i, p.Code, p.Data, want)
	}
	return p
}

type signerFunc func(uint64) (certificate.Outcome, block.Signature, error)

func (f signerFunc) SignOutcome(height uint64) (certificate.Outcome, block.Signature, error) {
	return f(height)
}

// tamperWithSigner restarts a node, whose outcomes then pass through a function before it signs them.
func (w *stateNetwork) tamperWithSigner(i int, tamper func(*certificate.Outcome)) {
	w.stopNode(i)
	w.configs[i].Registry = prometheus.NewRegistry()
	w.nodes[i] = w.open(i)

	honest := *node.SignerOf(w.nodes[i])
	*node.SignerOf(w.nodes[i]) = signerFunc(func(height uint64) (certificate.Outcome, block.Signature, error) {
		outcome, _, err := honest.SignOutcome(height)
		tamper(&outcome)
		return outcome, certificate.OfOutcome(outcome).Sign(nodeKey(i), w.genesis.ID()), err
	})
	w.run(i)
	w.awaitAllNeighbours(i)
}

// awaitAllNeighbours waits until a restarted node is ready, and connected to all others.
func (w *stateNetwork) awaitAllNeighbours(i int) {
	w.awaitReadyAt(i)
	w.waitFor(time.Minute, "all nodes are neighbours", func() bool {
		return !slices.ContainsFunc(w.nodes, func(n *node.Node) bool { return len(n.Neighbours()) < len(w.nodes)-1 })
	})
}

func (w *stateNetwork) wantRefusal(i int, height uint64, want exchange.Refusal) {
	w.t.Helper()
	if _, _, err := (*node.SignerOf(w.nodes[i])).SignOutcome(height); !errors.Is(err, want) {
		w.t.Errorf("node %d answers for block %d: %v, want %q", i, height, err, want)
	}
}

func TestLargeEveryPeerProvesResults(t *testing.T) {
	withEachQuorum(t, func(t *testing.T, w *stateNetwork) {
		txs := []*block.Tx{w.tx("good"), w.tx("fail"), w.tx("")}
		w.submit(3, txs...)
		w.waitFor(time.Minute, "all are committed", func() bool { return w.committedEverywhere(txs) })
		var last *proof.Result
		for i := range w.nodes {
			for _, tx := range txs {
				last = w.wantProof(i, tx)
			}
		}

		bare := w.newcomer(withoutApplication)
		w.waitFor(time.Minute, "the new peer has the block", func() bool { return w.committedEverywhere(txs) })
		state := testkit.Must(node.ProverOf(w.nodes[bare]).ProveState(t.Context(), last.Header.Height))
		if state.Digest() != last.Digest() || !bytes.Equal(state.StateHash, w.apps[0].State().Hash) {
			t.Errorf("a peer without an application certifies the hash %x", state.StateHash)
		}
		if _, err := w.proveResult(bare, txs[0]); !errors.Is(err, outcomes.ErrNoApplication) {
			t.Errorf("its proof of a result: %v", err)
		}
	})
}

// The chain is idle, and ends with the closing block. The peer has just cached a certificate of the former orderers.
func TestLargeNewOrderersProveOldResults(t *testing.T) {
	for name, o := range map[string]stateOptions{
		"bft": {ordering: "bft", peers: 8, orderers: 4}, "raft": {ordering: "raft", peers: 6, orderers: 3}, "one orderer": {peers: 2, orderers: 1},
	} {
		t.Run(name, func(t *testing.T) {
			withSnapshots(t, o, func(t *testing.T, w *stateNetwork) {
				tx := w.include(0, w.tx("old"))
				before := w.wantProof(0, tx)
				var steps []chain.Step
				for i := range o.orderers {
					steps = append(steps, chain.Step{Action: chain.RemoveOrderer, Key: nodeKey(i).Public()},
						chain.Step{Action: chain.AddOrderer, Key: nodeKey(o.orderers + i).Public()})
				}
				change := w.include(0, w.change(0, steps...))

				after := w.wantProof(0, tx)
				if before.Rules() != 0 || after.Rules() != 1 || before.Digest() != after.Digest() {
					t.Errorf("the proofs have the rules %d and %d", before.Rules(), after.Rules())
				}
				w.wantRefusal(0, 1, exchange.NotOrderer)
				testkit.Must(node.ProverOf(w.nodes[0]).ProveState(t.Context(), w.nodes[0].Tip().Height))
				if _, err := w.proveResult(0, change); !errors.Is(err, outcomes.ErrNoPayload) {
					t.Errorf("the result of the change: %v", err)
				}
			})
		})
	}
}

func TestLargeResultProofOmitsRenewals(t *testing.T) {
	withSnapshots(t, raftOfFour, func(t *testing.T, w *stateNetwork) {
		tx := w.include(3, w.tx("old"))
		renewal := chain.SignedChange{Change: chain.Change{Steps: []chain.Step{
			{Action: chain.RenewOrderer, Key: nodeKey(1).Public(), Value: uint64(time.Now().UnixNano())},
		}}}
		renewal.Sign(nodeKey(1), w.genesis.ID())
		w.down(1)
		w.include(3, renewal.Tx(nodeKey(1), w.genesis.ID()))

		if p := w.wantProof(3, tx); p.Rules() != 0 {
			t.Errorf("the proof has the rules %d", p.Rules())
		}
	})
}

func TestLargeFaultySignerNeitherDelaysNorFalsifiesProofs(t *testing.T) {
	var answers atomic.Uint32
	for name, fault := range map[string]struct {
		tamper func(*certificate.Outcome)
		reason string
	}{
		"silent":       {func(*certificate.Outcome) { time.Sleep(6 * time.Second) }, ""},
		"lying":        {func(o *certificate.Outcome) { o.State.Hash = []byte("lie") }, "it signs another state hash"},
		"equivocating": {func(o *certificate.Outcome) { o.Results = block.ID{byte(answers.Add(1))} }, "it signs other results"},
		"other block":  {func(o *certificate.Outcome) { o.State.Block[0]++ }, "it signs another block"},
	} {
		t.Run(name, func(t *testing.T) {
			withSnapshots(t, bftOfFive, func(t *testing.T, w *stateNetwork) {
				w.tamperWithSigner(0, fault.tamper)
				tx := w.include(4, w.tx("one is faulty"))
				begun := time.Now()
				for i := 1; i < 5; i++ {
					w.wantProof(i, tx)
				}
				testkit.AtMost(t, "time of four proofs", time.Since(begun), time.Second)

				w.reconfigure(1, withoutApplication)
				w.awaitAllNeighbours(1)
				_, err := w.proveResult(4, w.include(4, w.tx("two are missing")))
				for i, reason := range []string{fault.reason, "it runs no application"} {
					if want := genesis.PeerID(nodeKey(i).Public()) + ": " + reason; !strings.Contains(fmt.Sprint(err), want) {
						t.Errorf("%v, want %q", err, want)
					}
				}
			})
		})
	}
}

func TestLargeOrdererSignsOnlyWhatItHasCommitted(t *testing.T) {
	withSnapshots(t, aloneOfFour, func(t *testing.T, w *stateNetwork) {
		awaitCommit := w.onPoint(0, "Commit", func(context.Context) error {
			time.Sleep(2 * time.Second)
			return nil
		})
		tx := w.include(1, w.tx("stored, and not committed"))
		awaitCommit()

		w.wantRefusal(0, 0, exchange.NotHeld)
		w.wantRefusal(0, 2, exchange.NotYet)
		w.wantRefusal(0, 1<<64-1, exchange.NotYet)
		w.wantProof(1, tx)
	})
}

func TestLargeResultsAreProvedInASparseNetwork(t *testing.T) {
	withSnapshots(t, bftOfFour, func(t *testing.T, w *stateNetwork) {
		for range 10 {
			w.awaitReadyAt(w.joinWith(func(c *node.Config) {
				w.configure(c)
				c.Neighbours = 4
			}, len(w.nodes)-1))
		}
		for i := range 4 {
			w.reconfigure(i, func(c *node.Config) { c.Neighbours = 4 })
		}
		time.Sleep(time.Minute)
		tx := w.include(0, w.tx("far away"))

		// An orderer accepts three times as many neighbours as it selects, and refuses further members.
		isFull := func(n *node.Node) bool { return len(n.Neighbours()) >= 3*4 }
		var far int
		w.waitFor(10*time.Minute, "a peer has no quorum among its neighbours", func() bool {
			far = slices.IndexFunc(w.running(), func(i int) bool { return w.neighbouringOrderers(i) < 3 })
			return far >= w.orderers && !slices.ContainsFunc(w.nodes[:w.orderers], isFull)
		})
		w.wantProof(far, tx)
	})
}

func (w *stateNetwork) neighbouringOrderers(i int) (count int) {
	for orderer := range w.orderers {
		if slices.Contains(w.nodes[i].Neighbours(), p2p.PeerIDFromKey(nodeKey(orderer).Public())) {
			count++
		}
	}
	return count
}
