package malicious

import (
	"bytes"
	"context"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/block"
	"grapevine/chain"
	"grapevine/coding"
	"grapevine/internal/app/certificate"
	"grapevine/internal/app/exchange"
	"grapevine/internal/app/transfer"
	"grapevine/internal/files/homefile"
	"grapevine/internal/hooks/ledgerhook"
	"grapevine/internal/test/generators/explore"
	"grapevine/internal/test/testapp"
	"grapevine/ledger"
)

// stateSetup gives all peers an application with snapshots. The last peer is the newcomer.
type stateSetup struct {
	Padding    int  // the size of a snapshot
	Seconds    int  // snapshot_interval
	Diverges   bool `json:",omitempty"` // the member's replica has a wrong state
	OtherBytes bool `json:",omitempty"` // it makes other snapshots of the right state

	// Of a measurement.
	MemberMbits int `json:",omitempty"` // the rate of the member's link
	FIFOMillis  int `json:",omitempty"` // each uplink has one queue of this length, in place of fair queueing
}

// stateStep is a time in which the member has some faults. Meanwhile the newcomer loses its state, and all peers prove a result.
type stateStep struct {
	Faults []string
	Seed   uint64
	Loses  string `json:",omitempty"`
}

// What the newcomer loses besides its application's state.
const (
	losesSnapshots = "its snapshots"
	losesHome      = "its home"
)

// The seeds of the cases that have each fault in turn: those of an orderer, and those of the source that a newcomer asks first.
const (
	eachSignerFault = 1
	eachSourceFault = 2
)

func TestLargeMaliciousStateSource(t *testing.T) {
	t.Parallel()
	counts := explore.Generator[setup, stateStep]{
		Seeds: []uint64{eachSignerFault, eachSourceFault}, Make: makeStateCase, Run: runStateCase, MaxCPU: 5 * time.Minute,
	}.Explore(t)

	t.Log(counts)
	for _, name := range stateFaultNames() {
		if explore.Fixed() && !t.Failed() && counts[name] == 0 {
			t.Errorf("no peer has met with %s", name)
		}
	}
}

func stateFaultNames() (names []string) {
	for _, f := range stateFaults {
		names = append(names, f.name)
	}
	for _, f := range stateFloods {
		names = append(names, f.name)
	}
	return names
}

func makeStateCase(seed uint64) (setup, []stateStep) {
	if seed == eachSignerFault || seed == eachSourceFault {
		return makeCaseWithEachFault(seed == eachSignerFault)
	}

	rng := newRand(seed, 0)
	s := setup{
		Role: oneOf(rng, plainMember, plainMember, orderer, orderer, formerOrderer), Orderers: 4, BFT: explore.UsesBFT(seed), History: 60,
		Keep: make([]uint64, 6+rng.IntN(2)), Strict: rng.IntN(3) == 0, Lossy: rng.IntN(4) == 0,
		State: &stateSetup{
			Padding: oneOf(rng, 0, 100<<10, 100<<10, 1<<20, transfer.ChunkSize), Seconds: oneOf(rng, 5, 20, 3600),
			Diverges: rng.IntN(8) == 0, OtherBytes: rng.IntN(8) == 0,
		},
	}
	if s.Role == plainMember && !s.BFT {
		s.Orderers = oneOf(rng, 1, 4)
	}
	if rng.IntN(5) == 0 {
		s.Neighbours, s.Keep = 4, make([]uint64, 10)
	}
	s.Keep[len(s.Keep)-1] = oneOf[uint64](rng, 0, smallKeep)

	steps := make([]stateStep, 2+rng.IntN(4))
	for i := range steps {
		steps[i] = stateStep{Seed: rng.Uint64(), Loses: oneOf(rng, losesHome, losesSnapshots)}
		for range 1 + rng.IntN(4) {
			steps[i].Faults = append(steps[i].Faults, oneOf(rng, stateFaultNames()...))
		}
	}
	return s, steps
}

func makeCaseWithEachFault(ofSigner bool) (s setup, steps []stateStep) {
	s = setup{Role: plainMember, Orderers: 4, BFT: true, History: 60, Keep: make([]uint64, 6), State: &stateSetup{Padding: 200 << 10, Seconds: 3600}}
	if ofSigner {
		s.Role, s.Keep, s.State.Seconds = orderer, s.Keep[:5], 5
		for _, f := range stateFloods {
			steps = append(steps, stateStep{Faults: []string{f.name}, Loses: losesSnapshots})
		}
	}
	for _, f := range stateFaults {
		if f.kind == exchange.KindOffers || ofSigner == (f.kind == exchange.KindOutcome) {
			steps = append(steps, stateStep{Faults: []string{f.name}, Loses: losesHome})
		}
	}
	return s, steps
}

// keepLedgersInMemory lets peers have a directory for their snapshots without the cost of a ledger on disk.
func keepLedgersInMemory(t *testing.T) {
	t.Cleanup(func() { ledgerhook.Open = ledger.Open })
	ledgerhook.Open = func(cfg ledger.Config) (*ledger.Ledger, error) {
		cfg.Dir = ""
		return ledger.Open(cfg)
	}
}

// addApp gives a new peer its application and its directory.
func (w *world) addApp(p *peer) {
	s := w.setup.State
	p.app = &testapp.Snapshotting{App: &testapp.App{Volatile: true}, Padding: s.Padding}
	p.config.App, p.config.SnapshotInterval = p.app, time.Duration(s.Seconds)*time.Second
	p.config.Dir = w.t.TempDir()
	if p.number != 0 {
		return
	}

	w.liar = &liar{w: w, dir: p.config.Dir, rng: newRand(0, 0), forged: map[block.ID]*certificate.Manifest{}}
	if s.Diverges {
		p.app.Diverge(w.setup.History + 1)
	}
	if s.OtherBytes {
		p.app.Salt.Store(1)
	}
}

func runStateCase(t *testing.T, c explore.Case[setup, stateStep]) {
	coding.Prepare() // see codingTables
	keepLedgersInMemory(t)
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, c.Setup)
		w.awaitGrowth("the network does not work before the member misbehaves")
		for _, s := range c.Steps {
			w.runStateStep(s)
		}
		w.close()
	})
}

// floodTime limits a flood, which is expensive to simulate.
const floodTime = 2 * time.Second

func (w *world) runStateStep(s stateStep) {
	w.logf("%+v", s)
	w.liar.adopt(s)
	if !w.mayVetoSnapshots(s) {
		w.awaitCertificate()
	}

	ctx, cancel := context.WithTimeout(w.t.Context(), floodTime)
	defer cancel()
	var flooding sync.WaitGroup
	defer flooding.Wait()
	for _, f := range stateFloods {
		if slices.Contains(s.Faults, f.name) {
			flooding.Go(func() { explore.Count(f.name, w.liar.flood(ctx, f, w.peers[1:3])) }) // each quorum of honest orderers has one of them
		}
	}

	w.checkProofs()
	w.checkRestore(w.peers[len(w.peers)-1], s)
	w.awaitGrowth("the network does not work while the member misbehaves")
	w.checkStates()
	w.checkBounds()
}

// mayVetoSnapshots reports whether the member may claim another hash than a single orderer. Newcomers then have to replay.
func (w *world) mayVetoSnapshots(s stateStep) bool {
	altersHash := func(fault string) bool {
		return slices.Contains([]string{"a lying signer", "an equivocating signer", "garbled outcomes"}, fault)
	}
	hasOtherHash := w.setup.State.Diverges || slices.ContainsFunc(s.Faults, altersHash)
	return w.setup.Orderers == 1 && hasOtherHash
}

// awaitCertificate waits until the archive's newest snapshot is certified.
func (w *world) awaitCertificate() {
	isCertified := func() bool {
		held := snapshotsIn(w.peers[archive].config.Dir).All()
		return len(held) > 0 && held[0].WasCertified(w.state)
	}
	if !w.await(time.Minute, isCertified) {
		explore.Fail("a snapshot is not certified", "%s", w.status())
	}
}

// restoreTime is how long the member may delay a restore.
const restoreTime = 3 * time.Minute

func (w *world) checkRestore(p *peer, s stateStep) {
	w.stop(p)
	p.app.Restart(0)
	w.must(os.RemoveAll(filepath.Join(p.config.Dir, homefile.Snapshots)))
	if s.Loses == losesHome {
		p.config.Dir, p.config.Memory = w.t.TempDir(), ledger.NewMemory()
	}

	before, began := p.app.Restores.Load(), time.Now()
	w.start(p)
	if !w.await(restoreTime, func() bool { return p.node.Ready() == nil && p.app.State().Height > 0 }) {
		explore.Fail("a newcomer does not become ready", "%s", w.status())
	}
	if p.app.Restores.Load() == before && !w.mayVetoSnapshots(s) {
		explore.Fail("a newcomer replays the chain although there is a snapshot", "%s", w.status())
	}
	w.logf("the newcomer is ready after %v", time.Since(began))
	explore.Count("restores", 1)
}

// hashAfter returns the right hash of the state after a block.
func (w *world) hashAfter(height uint64) (hash []byte) {
	n := w.peers[archive].node
	w.await(recoveryTime, func() bool { return n.Tip().Height >= height })
	for h := uint64(1); h <= height; h++ {
		b, err := n.Block(h)
		w.must(err)
		hash = testapp.Hash(hash, b.ID(), b.Txs)
	}
	return hash
}

func (w *world) checkStates() {
	for _, p := range w.honest() {
		if err := p.app.Violations(); err != nil {
			explore.Fail("an application's contract is broken: "+withoutNumbers(err), "peer %d: %v", p.number, err)
		}
		if state := p.app.State(); !bytes.Equal(state.Hash, w.hashAfter(state.Height)) {
			explore.Fail("an application has a wrong state", "peer %d at height %d", p.number, state.Height)
		}
	}
}

// checkProofs has each honest peer prove the result of a new transaction.
func (w *world) checkProofs() {
	w.awaitGrowth("the network does not work while the member misbehaves")
	for _, p := range w.honest() {
		b, err := p.node.Block(p.node.Tip().Height)
		w.must(err)
		if b.Txs[0].Kind != block.KindPayload {
			continue
		}

		proven, err := p.prove(w.t.Context(), b.Height, 0)
		if err != nil {
			explore.Fail("a result cannot be proved", "peer %d: %v", p.number, err)
		}
		if err := proven.Verify(chain.AtGenesis(w.genesis)); err != nil || !bytes.Equal(proven.StateHash, w.hashAfter(b.Height)) {
			explore.Fail("a proof is false", "peer %d, height %d: %v", p.number, b.Height, err)
		}
		explore.Count("proofs", 1)
	}
}
