package life

import (
	"bytes"
	"context"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing/synctest"
	"time"

	"grapevine/block"
	"grapevine/chain"
	"grapevine/internal/app/snapshots"
	"grapevine/internal/files/dirglob"
	"grapevine/internal/files/homefile"
	"grapevine/internal/test/generators/explore"
	"grapevine/internal/test/testapp"
)

// In most lives with applications these have snapshots, and then all peers may prune. Applications lose their state, processes end
// within snapshots and restores, and stored chunks are damaged. The anchor's snapshots stay whole, as its blocks do.

var onlySnapshots = flag.Bool("snapshots", false, "give every life applications with snapshots")

func hasSnapshots(seed uint64) bool { return *onlySnapshots || seed%3 == 0 && seed%4 != 2 }

// snapshotActions are the actions that only addSnapshots chooses.
var snapshotActions = []action{
	{"reset the application", 0, onApp((*peer).resetApp)},
	{"lose the application and its snapshots", 0, onApp((*peer).loseState)},
	{"lose all applications", 0, (*network).loseAllApps},
	{"kill within a snapshot", 0, (*network).killWithinSnapshot},
	{"kill within a restore", 0, (*network).killWithinRestore},
	{"damage a chunk", 0, (*network).damageChunk},
	{"prove a result", 0, (*network).proveSome},
}

func addSnapshots(rng *rand.Rand, s *setup, steps []step) []step {
	s.SnapshotSeconds = choose(rng, 2, 5, 5, 20)
	names := []string{"newcomer", "grow", choose(rng, "add orderers", "replace orderers")}
	for range 3 + rng.IntN(8) {
		names = append(names, choose(rng, snapshotActions...).name)
	}

	for _, name := range names {
		added := choose(rng, steps...) // so that it often concerns the same peer
		added.Action, added.Arg = name, rng.IntN(720)
		steps = slices.Insert(steps, rng.IntN(len(steps)+1), added)
	}
	return steps
}

func (s setup) snapshotInterval() time.Duration {
	return time.Duration(s.SnapshotSeconds) * time.Second
}

func (p *peer) resetApp(step) { p.app.Restart(0) }

func (p *peer) loseState(s step) {
	variant(s.Arg, p.stop, p.kill)()
	p.resetApp(s)
	p.w.must(os.RemoveAll(filepath.Join(p.home.dir, homefile.Snapshots)))
	p.start()
}

func (w *network) loseAllApps(s step) bool {
	for _, p := range w.peers() {
		p.resetApp(s)
	}
	return variant(s.Arg, true, false) || w.powerFailure(s)
}

func (w *network) killWithinSnapshot(s step) bool {
	return w.killAt(s, variant(s.Arg, "Snapshot", "Write"), func(*peer, step) {})
}

func (w *network) killWithinRestore(s step) bool {
	return w.killAt(s, variant(s.Arg, "Restore", "Restoring"), variant(s.Arg/2, (*peer).resetApp, (*peer).loseState))
}

// killAt holds the application at a point to which cause leads, and then kills it, its peer, or both.
func (w *network) killAt(s step, point string, cause func(*peer, step)) bool {
	p := w.selected(s)
	var hasArrived atomic.Bool
	killed := make(chan struct{})
	defer close(killed)
	p.app.SetHook(func(ctx context.Context, at string, _ uint64) error {
		if at != point || hasArrived.Swap(true) {
			return nil
		}
		select {
		case <-killed:
		case <-ctx.Done():
		}
		return ctx.Err()
	})

	cause(p, s)
	if !w.waitFor(6*time.Second, hasArrived.Load) {
		return false
	}
	victim := variant(s.Arg/4, "application", "peer", "both")
	if victim != "peer" {
		p.app.Restart(block.MaxHeight)
	}
	if victim != "application" {
		p.kill()
		p.start()
	}
	return true
}

// damageChunk alters, shortens or deletes a chunk.
func (w *network) damageChunk(s step) bool {
	synctest.Wait()
	home := w.selected(s).home.dir
	paths, err := dirglob.Match(home, homefile.Snapshots+"/[0-9]*/*.chunk")
	w.must(err)
	if len(paths) == 0 {
		return false
	}

	path := variant(s.Arg, paths...)
	content, err := os.ReadFile(path)
	w.must(err)
	switch variant(s.Arg/6, "alter", "alter", "shorten", "delete") {
	case "alter":
		content[s.Arg%len(content)]++
		w.must(os.WriteFile(path, content, 0o644))
	case "shorten":
		w.must(os.Truncate(path, 1))
	default:
		w.must(os.Remove(path))
	}
	return true
}

// proveSome asks a peer for a proof. Too few orderers may be able to sign at the moment.
func (w *network) proveSome(s step) bool {
	p := w.selected(s)
	return p.runs() && w.prove(p, p.height()-min(p.height(), variant[uint64](s.Arg, 0, 1, 10))) == nil
}

// prove lets a peer prove the result of a block's first transaction, and checks the proof.
func (w *network) prove(p *peer, height uint64) error {
	synctest.Wait() // for the hook of a peer that has just started
	proven, err := p.process.Load().prove(w.t.Context(), height, 0)
	if err != nil {
		return err
	}

	hash, _ := w.history.outcomeAt(height)
	isRight := bytes.Equal(proven.Data, testapp.Result(proven.Tx).Data) && (hash == nil || bytes.Equal(proven.StateHash, hash))
	if err := proven.Verify(chain.AtGenesis(w.genesis)); err != nil || !isRight {
		w.fail("a proof is false", "%v, height %d: %v", p, height, err)
	}
	explore.Count("proofs", 1)
	return nil
}

// checkCertificates checks that the network, which has settled, certifies a new snapshot, and that all peers can prove a new result.
func (w *network) checkCertificates() {
	if !w.setup.certifies() {
		return
	}
	defer w.clients.paused.Store(w.clients.paused.Swap(true))
	w.pass(w.setup.snapshotInterval())
	before := w.anchor().height()
	w.probeAt(w.anchor())
	w.converge()

	height := w.anchor().height()
	_, first := w.history.outcomeAt(height)
	for _, p := range w.replicas() {
		var err error
		isProved := func() bool { err = w.prove(p, height); return err == nil }
		if first != nil && first.Kind == block.KindPayload && !w.waitFor(patience, isProved) {
			w.stalled("a result cannot be proved", fmt.Sprintf("%v: %v", p, err))
		}
		if !w.waitFor(patience, func() bool { return p.certifiedHeight() > before }) {
			w.stalled("a snapshot is not certified", p)
		}
		explore.Count("restores", int(p.app.Restores.Load()))
	}
}

func (p *peer) certifiedHeight() uint64 {
	if s := p.newestCertified(); s != nil {
		return s.Height()
	}
	return 0
}

func (p *peer) newestCertified() *snapshots.Snapshot {
	store, _ := snapshots.Open(filepath.Join(p.home.dir, homefile.Snapshots), nil) // the node may be deleting one
	for _, s := range store.All() {
		if s.WasCertified(p.ledger().State()) {
			return s
		}
	}
	return nil
}

// vouchIfAsked starts an orderer with the anchor's snapshot, if its status asks for that, and no quorum has a state to certify.
func (p *peer) vouchIfAsked() bool {
	rules := p.rules()
	if !rules.IsOrderer(p.key.Public()) || !strings.Contains(fmt.Sprint(p.node().Ready()), "--app-snapshot") {
		return false
	}

	withState := 0
	for _, other := range p.w.peers() {
		followsChain := !other.runs() || other.app.State().Height+1 >= other.ledger().Base()
		if rules.IsOrderer(other.key.Public()) && followsChain {
			withState++
		}
	}
	trusted := p.w.anchor().newestCertified()
	if withState >= rules.Threshold || trusted == nil {
		return false
	}

	p.w.logf("remedy: %v starts with --app-snapshot", p)
	explore.Count("vouched snapshots", 1)
	p.stop()
	p.vouched = trusted.Hash
	p.start()
	return true
}

// applySnapshotRemedy resets an application whose peer asks for that, after the loss of its home or an interrupted restore. It
// reports whether it has.
func (p *peer) applySnapshotRemedy() bool {
	if p.w.setup.SnapshotSeconds == 0 || p.app.State().Height == 0 {
		return false
	}

	problem := fmt.Sprint(p.node().Ready())
	hasReason := p.hasForgot.Load() || strings.Contains(problem, "its restore from a snapshot is incomplete, and it reports height")
	if !hasReason || !strings.Contains(problem, "reset") {
		return false
	}

	p.w.logf("remedy: the application of %v is reset: %s", p, problem)
	p.app.Restart(0)
	return true
}
