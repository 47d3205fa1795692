package node_test

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/block"
	"grapevine/genesis"
	"grapevine/internal/app/statesync"
	"grapevine/internal/files/dirglob"
	"grapevine/internal/hooks/ledgerhook"
	"grapevine/internal/test/testapp"
	"grapevine/internal/test/testkit"
	"grapevine/ledger"
	"grapevine/node"
)

const snapshotPeriod = 20 * time.Second

// stateNetwork is a network whose applications have snapshots, and report neither a durable height nor a block. Its ledgers are in
// memory, where they prune block by block. All other files are real.
type stateNetwork struct {
	*testNetwork
	stateOptions
	apps    []*testapp.Snapshotting
	stopped map[int]bool
}

type stateOptions struct {
	ordering        string // "": one orderer
	peers, orderers int
	padding         int
	keep            uint64
	lifetime        uint64 // of transactions: a new ledger begins so far below the tip; 0: the default
}

var (
	fourByBFT  = stateOptions{ordering: "bft", peers: 4, orderers: 4, keep: 1}
	oneOfThree = stateOptions{peers: 3, keep: 1}
)

// withSnapshots runs a story in virtual time. No application may see its contract broken, or keep a view.
func withSnapshots(t *testing.T, o stateOptions, story func(t *testing.T, w *stateNetwork)) {
	t.Helper()
	defer func() { ledgerhook.Open = ledger.Open }()
	ledgerhook.Open = func(cfg ledger.Config) (*ledger.Ledger, error) {
		cfg.Dir = ""
		return ledger.Open(cfg)
	}
	ordering := genesis.Ordering{Type: "solo", Orderer: genesis.PeerID(nodeKey(0).Public())}
	if o.ordering != "" {
		ordering = raftOrdering(o.orderers)
		ordering.Type = o.ordering
	}
	definition := *genesisOrderedBy(t, ordering)
	definition.Limits.MaxLifetime = cmp.Or(o.lifetime, definition.Limits.MaxLifetime)
	g := testkit.Must(genesis.New(definition))

	synctest.Test(t, func(t *testing.T) {
		w := &stateNetwork{stateOptions: o, stopped: map[int]bool{}}
		w.testNetwork = newNetworkConfigured(t, o.peers, ordering, func(_ int, c *node.Config) {
			c.Genesis = g
			w.configure(c)
		})
		w.genesis = g
		defer w.end()
		w.awaitEqualStates()
		w.grow(1)
		story(t, w)
	})
}

func (w *stateNetwork) configure(c *node.Config) {
	a := &testapp.Snapshotting{App: &testapp.App{Anonymous: true, Volatile: true}, Padding: w.padding}
	w.apps = append(w.apps, a)
	c.App, c.SnapshotInterval = a, snapshotPeriod
	c.Memory, c.Keep = ledger.NewMemory(), ledger.Keep{Blocks: w.keep}
}

func (w *stateNetwork) end() {
	if w.t.Failed() {
		for _, i := range w.running() {
			w.t.Logf("node %d: blocks %d to %d; ready: %v; %+v", i, w.base(i), w.nodes[i].Tip().Height, w.nodes[i].Ready(), w.snapshots(i))
		}
	}
	w.stop()
	for i, a := range w.apps {
		if err := a.Violations(); err != nil || a.Views.Load() != 0 {
			w.t.Errorf("application %d has %d open views: %v", i, a.Views.Load(), err)
		}
	}
}

func (w *stateNetwork) running() (indexes []int) {
	for i := range w.nodes {
		if !w.stopped[i] {
			indexes = append(indexes, i)
		}
	}
	return indexes
}

func (w *stateNetwork) down(i int) {
	w.stopNode(i)
	w.stopped[i] = true
}

func (w *stateNetwork) up(i int, change func(*node.Config)) {
	w.restart(i, change)
	w.stopped[i] = false
}

func (w *stateNetwork) newcomer(change func(*node.Config)) int {
	return w.joinWith(func(c *node.Config) {
		w.configure(c)
		change(c)
	}, w.running()...)
}

func (w *stateNetwork) base(i int) uint64 { return w.nodes[i].Ledger().Base() }

func (w *stateNetwork) snapshots(i int) statesync.Status { return node.SnapshotStatus(w.nodes[i]) }

// grow commits some blocks through a ready node, and returns the last height.
func (w *stateNetwork) grow(blocks int) (height uint64) {
	w.t.Helper()
	for range blocks {
		var at int
		w.waitFor(time.Minute, "a node is ready", func() bool {
			for _, at = range w.running() {
				if w.nodes[at].Ready() == nil {
					return true
				}
			}
			return false
		})
		w.nonce++
		fields := block.TxFields{Nonce: w.nonce, Expiry: w.nodes[at].Tip().Height + 10, Payload: []byte("more")}
		w.commitAt(at, w.sender.SignTx(w.genesis.ID(), fields))
		height = w.nodes[at].Tip().Height
	}
	return height
}

// nextPeriod commits three blocks in the next period, and returns the height of its snapshot.
func (w *stateNetwork) nextPeriod() uint64 {
	w.t.Helper()
	time.Sleep(time.Until(time.Now().Truncate(snapshotPeriod).Add(snapshotPeriod)))
	return w.grow(3) - 2
}

// certifiedPeriod is nextPeriod, and waits until all running nodes have the certificate.
func (w *stateNetwork) certifiedPeriod() uint64 {
	w.t.Helper()
	height := w.nextPeriod()
	for _, i := range w.running() {
		w.awaitCertified(i, height)
	}
	return height
}

func (w *stateNetwork) awaitCertified(i int, height uint64) {
	w.t.Helper()
	w.waitFor(time.Minute, fmt.Sprintf("node %d has a certified snapshot at height %d", i, height), func() bool {
		s := w.snapshots(i)
		return s.Height == height && s.CandidateHeight == 0
	})
}

// prunedPeriods returns the heights of two new snapshots, when all running nodes have pruned up to the older one.
func (w *stateNetwork) prunedPeriods() (older, newer uint64) {
	w.t.Helper()
	older, newer = w.certifiedPeriod(), w.certifiedPeriod()
	for _, i := range w.running() {
		w.waitFor(time.Minute, fmt.Sprintf("node %d begins at block %d", i, older), func() bool { return w.base(i) == older })
	}
	return older, newer
}

// awaitEqualStates waits until all running nodes are ready, and their applications have the same hash at the tip.
func (w *stateNetwork) awaitEqualStates() {
	w.t.Helper()
	w.waitFor(3*time.Minute, "all nodes are ready with one state", func() bool {
		want := w.apps[w.running()[0]].State()
		for _, i := range w.running() {
			got := w.apps[i].State()
			if w.nodes[i].Ready() != nil || got.Height != w.nodes[i].Tip().Height || !bytes.Equal(got.Hash, want.Hash) {
				return false
			}
		}
		return true
	})
}

func (w *stateNetwork) wantRestores(i int, want int64) {
	w.t.Helper()
	w.awaitEqualStates()
	if got := w.apps[i].Restores.Load(); got != want {
		w.t.Fatalf("application %d has restored %d snapshots, want %d", i, got, want)
	}
}

func (w *stateNetwork) awaitSnapshotProblem(i int, text string) {
	w.t.Helper()
	w.waitFor(time.Minute, fmt.Sprintf("the snapshots of node %d report %q", i, text), func() bool {
		return strings.Contains(fmt.Sprint(w.snapshots(i).Problem), text)
	})
}

// files returns the paths below a node's snapshots that match a pattern.
func (w *stateNetwork) files(i int, pattern string) []string {
	return testkit.Must(dirglob.Match(filepath.Join(w.configs[i].Dir, "snapshots"), pattern))
}

// damage flips the last bit of each matching file.
func (w *stateNetwork) damage(i int, pattern string) {
	w.t.Helper()
	paths := w.files(i, pattern)
	if len(paths) == 0 {
		w.t.Fatalf("node %d has no file %s", i, pattern)
	}
	for _, path := range paths {
		raw := testkit.Must(os.ReadFile(path))
		raw[len(raw)-1] ^= 1
		testkit.NoError(w.t, os.WriteFile(path, raw, 0o644))
	}
}

// onPoint sets an application's hook for one point. It returns a function that waits until the point has been reached.
func (w *stateNetwork) onPoint(i int, point string, do func(context.Context) error) (await func()) {
	var isReached atomic.Bool
	w.apps[i].SetHook(func(ctx context.Context, at string, _ uint64) error {
		if at != point {
			return nil
		}
		isReached.Store(true)
		return do(ctx)
	})
	return func() {
		w.t.Helper()
		w.waitFor(time.Minute, "the application reaches "+point, isReached.Load)
	}
}

func untilCancelled(ctx context.Context) error {
	<-ctx.Done()
	return ctx.Err()
}
