package abci_test

import (
	"context"
	"errors"
	"fmt"
	"net"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"grapevine/app"
	"grapevine/block"
	"grapevine/block/sig"
	"grapevine/genesis"
	"grapevine/internal/app/abci"
	"grapevine/internal/app/snapshots"
	"grapevine/internal/files/homefile"
	"grapevine/internal/home/witness"
	"grapevine/internal/hooks/ledgerhook"
	"grapevine/internal/test/simlinks"
	"grapevine/internal/test/testkit"
	"grapevine/ledger"
	"grapevine/node"
	"grapevine/ordering"
)

const (
	period   = time.Second // of snapshots
	patience = 3 * time.Minute
	orderers = 4
)

// network is whole nodes with a FakeSDK each, on simulated links. Their ledgers are in memory, where they prune block by block.
type network struct {
	t        *testing.T
	genesis  *genesis.Genesis
	links    *simlinks.Network
	keep     ledger.Keep
	replicas []*replica
	payloads string // all that are committed
	height   uint64 // of the last
}

type replica struct {
	*node.Node
	sdk     *abci.FakeSDK
	number  int
	cfg     node.Config
	client  *abci.Client
	process *simlinks.Process
}

func keyOf(number int) sig.Key { return sig.NewKey([32]byte{1, byte(number)}) }
func idOf(number int) string   { return genesis.PeerID(keyOf(number).Public()) }

var pruned, whole = ledger.Keep{Blocks: 1}, ledger.Keep{}

// newNetwork returns four orderers with two certified snapshots. The newer one is of the last block.
func newNetwork(t *testing.T, keep ledger.Keep) *network {
	w := &network{t: t, keep: keep}
	var err error
	w.genesis, err = genesis.New(genesis.Genesis{
		ChainID:        "sdk",
		Ordering:       genesis.Ordering{Type: "bft", Orderers: genesis.NewPeerList(idOf(0), idOf(1), idOf(2), idOf(3))},
		Admission:      genesis.Admission{Type: "open"},
		Administrators: genesis.Administrators{Keys: []string{idOf(100)}, Threshold: 1},
		Limits:         genesis.Limits{MaxLifetime: genesis.NewMaxLifetime},
	})
	w.must(err)

	w.links = simlinks.New(func(int, int) time.Duration { return 5 * time.Millisecond }, func(_, _ net.Addr, _ int) bool { return false })
	ledgerhook.Open = func(cfg ledger.Config) (*ledger.Ledger, error) {
		cfg.Dir = ""
		return ledger.Open(cfg)
	}
	t.Cleanup(w.close)
	for range orderers {
		r := w.add()
		w.must(ordering.CreateLock(filepath.Join(r.cfg.Dir, "orderer.lock"), w.genesis.ID()))
		w.must(witness.Write(r.cfg.Dir, r.cfg.Key.Public()))
		w.start(r)
	}

	w.certifyNext()
	w.certifyNext()
	if keep == pruned {
		w.awaitPruned()
	}
	return w
}

func (w *network) close() {
	w.links.Close()
	ledgerhook.Open = ledger.Open
}

func (w *network) must(err error) {
	w.t.Helper()
	if err != nil {
		w.t.Fatal(err)
	}
}

func (w *network) eventually(try func() error) {
	w.t.Helper()
	took := testkit.WaitNoError(w.t, "the step succeeds", try)
	if testkit.IsVirtual() {
		testkit.AtMost(w.t, "time of a step", took, patience)
	}
}

// add returns a new replica, which the caller starts.
func (w *network) add() *replica {
	r := &replica{sdk: abci.NewFakeSDK(), number: len(w.replicas)}
	r.cfg = node.Config{Genesis: w.genesis, Key: keyOf(r.number), Dir: w.t.TempDir(), Memory: ledger.NewMemory(), Keep: w.keep, SnapshotInterval: period}
	for other := range orderers {
		if other != r.number {
			r.cfg.Bootstrap = append(r.cfg.Bootstrap, simlinks.Address(other)+"/p2p/"+idOf(other))
		}
	}
	w.links.Attach(&r.cfg, r.number, simlinks.UsualRate, simlinks.UsualRate)
	w.replicas = append(w.replicas, r)
	w.t.Cleanup(func() { w.kill(r) })
	return r
}

func (w *network) start(r *replica) {
	r.client = r.sdk.Client(w.t, r.cfg.Dir)
	r.cfg.App = r.client
	r.cfg.Logger = testkit.Logger(w.t, r.cfg.Dir)
	var err error
	r.Node, err = node.New(r.cfg)
	w.must(err)
	r.process = simlinks.Start(w.t.Context(), r.Run)
}

// kill ends a peer, without letting it finish a call.
func (w *network) kill(r *replica) {
	r.client.Close()
	w.must(r.process.Stop())
	r.client.Close() // it may have connected again
}

// commit commits a block through a replica.
func (w *network) commit(r *replica) {
	w.t.Helper()
	w.eventually(r.Ready)
	ctx, cancel := context.WithTimeout(w.t.Context(), testkit.Deadline())
	defer cancel()

	tx := r.NewTx(keyOf(101), fmt.Append(nil, w.height, ","))
	verdicts, err := r.Submit(ctx, []*block.Tx{tx})
	w.must(err)
	w.must(verdicts[0].Err)
	_, w.height, err = r.Result(ctx, tx)
	w.must(err)
	w.payloads += string(tx.Payload)
}

// snapshotNext commits blocks in a new period, until the applications take a snapshot.
func (w *network) snapshotNext() {
	time.Sleep(period)
	w.commit(w.replicas[0])
	for w.height%abci.SDKInterval != 0 {
		w.commit(w.replicas[0])
	}
}

func (w *network) certifyNext() {
	w.t.Helper()
	for _, r := range w.replicas {
		w.eventually(r.Ready)
	}
	w.snapshotNext()
	w.awaitCertified(w.replicas...)
}

// awaitCertified waits until replicas have a certified snapshot of the last block.
func (w *network) awaitCertified(replicas ...*replica) {
	w.t.Helper()
	for _, r := range replicas {
		w.eventually(func() error {
			store, err := snapshots.Open(filepath.Join(r.cfg.Dir, homefile.Snapshots), nil)
			for _, s := range store.All() {
				if s.Height() == w.height && len(s.Signed().Signatures) >= r.Rules(w.height).Threshold {
					return nil
				}
			}
			return errors.Join(fmt.Errorf("replica %d has no certified snapshot at height %d", r.number, w.height), err, r.Ready())
		})
	}
}

func (w *network) awaitPruned() {
	w.t.Helper()
	for _, r := range w.replicas {
		w.eventually(func() error {
			pruneErr := r.PruneNow(w.keep)
			_, base, _, err := r.Chain().Extent(w.t.Context())
			if want := w.height - abci.SDKInterval; base != want {
				return errors.Join(fmt.Errorf("replica %d has the blocks from %d on, want %d", r.number, base, want), pruneErr, err)
			}
			return nil
		})
	}
}

// wantState waits until a replica is ready. Its state must then be right, also where its hash does not cover it.
func (w *network) wantState(r *replica) {
	w.t.Helper()
	w.eventually(r.Ready)
	ctx, cancel := context.WithTimeout(w.t.Context(), testkit.Deadline())
	defer cancel()

	answer, _, err := r.Query(ctx, app.Query{}, w.height)
	if err != nil || string(answer.Data) != w.payloads {
		w.t.Fatalf("replica %d has the state %q, want %q: %v", r.number, answer.Data, w.payloads, err)
	}
}

// awaitAdvice waits for a text in a replica's problem. The replica must not be ready meanwhile.
func (w *network) awaitAdvice(r *replica, text string) {
	w.t.Helper()
	w.eventually(func() error {
		problem := r.Ready()
		if problem == nil {
			w.t.Fatalf("replica %d is ready, want the advice %q", r.number, text)
		}
		if strings.Contains(problem.Error(), text) {
			return nil
		}
		return problem
	})
}
