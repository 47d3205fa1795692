package life

import (
	"flag"
	"math"
	"math/rand/v2"
	"slices"
	"time"

	"grapevine/internal/test/generators/explore"
)

// In lives with mishaps the state has few copies: the anchor runs no application, and one replica may be all there is. Restores fail,
// states are put back, an orderer executes a block wrongly, and disks are tight. No step destroys the last copy of the right state,
// so a peer or its advice is to blame if that is lost.

var onlyMishaps = flag.Bool("mishaps", false, "give every life mishaps with the applications' state")

// hasMishaps selects more even seeds than odd ones, since these can have a single orderer.
func hasMishaps(seed uint64) bool {
	return *onlyMishaps || !*onlySnapshots && slices.Contains([]uint64{0, 4, 5}, seed%10)
}

const (
	spoilAction     = "make snapshots unreadable"
	rehearseAction  = "rehearse a restore"
	forgetAction    = "restart with an empty application"
	returnAction    = "return late with an empty application"
	divergeAction   = "execute a block wrongly at an orderer"
	tightDiskAction = "tighten a disk"
	attendAction    = "follow the advice"
)

// mishapActions are the actions that only generateMishaps chooses.
var mishapActions = []action{
	{spoilAction, 0, (*network).spoilSnapshots},
	{rehearseAction, 0, onReplica((*peer).rehearse)},
	{forgetAction, 0, onReplica((*peer).restartEmpty)},
	{returnAction, 0, onReplica((*peer).returnEmpty)},
	{divergeAction, 0, (*network).diverge},
	{tightDiskAction, 0, onReplica((*peer).tightenDisk)},
	{attendAction, 0, (*network).attend},
}

// plots returns the sequences of actions that matter in a network. A life interleaves a few of them.
func (s setup) plots() [][]string {
	plots := [][]string{{returnAction, attendAction}, {tightDiskAction, "grow", forgetAction}}
	if !s.certifies() {
		return plots
	}

	plots = append(plots, []string{spoilAction, rehearseAction}, []string{spoilAction, forgetAction, attendAction})
	if hasWitness := s.Peers > 2; hasWitness {
		plots = append(plots, []string{divergeAction, "newcomer", "newcomer", attendAction}, []string{divergeAction, forgetAction, attendAction})
	}
	return plots
}

// generateMishaps returns a life with mishaps.
func generateMishaps(seed uint64) (setup, []step) {
	rng := rand.New(rand.NewPCG(seed, 2))
	s := generateMishapSetup(rng, explore.UsesBFT(seed))

	var names []string
	for range 1 + rng.IntN(3) {
		names = interleave(rng, names, choose(rng, s.plots()...))
	}
	for range rng.IntN(4) {
		other := choose(rng, "restart", "crash", "power failure", "long absence", "newcomer", "prune", "settle", rehearseAction)
		names = interleave(rng, names, []string{other})
	}

	steps := []step{{Action: "grow", Arg: choose(rng, 0, 2, 2)}}
	favourite := rng.IntN(60)
	for _, name := range names {
		steps = append(steps, step{
			Action: name, Peer: choose(rng, favourite, rng.IntN(60)), Arg: rng.IntN(720), Millis: rng.IntN(choose(rng, 500, 6000)),
		})
	}
	return s, steps
}

// interleave inserts names at random places, and keeps their order.
func interleave(rng *rand.Rand, into, names []string) []string {
	at := 0
	for _, name := range names {
		at += rng.IntN(len(into) - at + 1)
		into = slices.Insert(into, at, name)
		at++
	}
	return into
}

func generateMishapSetup(rng *rand.Rand, usesBFT bool) setup {
	s := setup{
		Mishaps: true, Apps: true, SnapshotSeconds: choose(rng, 2, 5, 5),
		Peers: choose(rng, 2, 3, 3, 4, 5), Orderers: 1, FirstOrderer: 1, Permissioned: rng.IntN(2) == 0,
		Lifetime: 10, MaxLifetime: 10, AnchorKeep: 14,
		Keeps:         choose(rng, []string{"5"}, []string{"5"}, []string{"5", "12"}, []string{"all", "5"}, []string{"all"}),
		LatencyMillis: []int{1, choose(rng, 1, 5, 40), choose(rng, 1, 5, 40)}, LoadMillis: 500,
	}
	switch {
	case usesBFT:
		s.BFT, s.Orderers, s.Peers = true, 4, 5
	case rng.IntN(4) == 0: // the anchor orders, so no snapshot is ever certified
		s.FirstOrderer, s.Peers = 0, choose(rng, 2, 2, 3)
	}
	return s
}

// certifies reports whether the orderers can certify snapshots.
func (s setup) certifies() bool {
	ordererLacksApp := s.Mishaps && s.FirstOrderer == 0
	return s.SnapshotSeconds > 0 && !ordererLacksApp
}

// onReplica returns an action for the selected peer.
func onReplica(do func(*peer, step) bool) func(*network, step) bool {
	return func(w *network, s step) bool { return do(w.selected(s), s) }
}

// spoilSnapshots makes the newest snapshot unreadable, or all so far, or also all until the operators mend the program.
func (w *network) spoilSnapshots(s step) bool {
	p := w.find(s, (*peer).servesRightState)
	if p == nil {
		return false
	}

	newest := p.certifiedHeight()
	heights := variant(s.Arg, span{newest, newest}, span{1, p.height()}, span{1, math.MaxUint64})
	w.unreadable.add(heights, variant(s.Arg/3, leavesUntouched, leavesEmpty, leavesPart))
	return true
}

// rehearse resets a working application as the manual describes, and puts its state back if the peer does not become ready.
func (p *peer) rehearse(s step) bool {
	mayReset := p.certifiedHeight() > 0 || p.ledger().Base() == 1
	if !p.isReady() || !mayReset {
		return false
	}

	p.whileStopped(p.setStateAside)
	isRestored := p.w.waitFor(variant(s.Arg, time.Second, 5*time.Second, 10*time.Second), p.isReady)
	if !isRestored && len(p.aside.states) > 0 {
		p.whileStopped(p.putStateBack)
	}
	return true
}

// restartEmpty restarts a peer whose application is in memory.
func (p *peer) restartEmpty(s step) bool {
	variant(s.Arg, p.stop, p.kill)()
	defer p.start()
	return p.loseSpareState()
}

// returnEmpty is a long absence of a peer whose application is in memory.
func (p *peer) returnEmpty(s step) bool {
	p.stop()
	defer p.start()
	return p.loseSpareState() && p.w.longAbsence(s)
}

// loseSpareState empties the application of a stopped peer, unless nothing could replace its state.
func (p *peer) loseSpareState() bool {
	isSpare := p.canRebuildAlone() || slices.ContainsFunc(p.w.replicas(), (*peer).servesRightState)
	if isSpare {
		p.app.Restart(0)
	}
	return isSpare
}

// diverge makes an orderer execute its next block wrongly. Some right replica executes that block too, or nobody could know.
func (w *network) diverge(s step) bool {
	orderer := w.find(s, func(p *peer) bool { return p.servesRightState() && p.rules().IsOrderer(p.key.Public()) })
	witness := w.find(s, func(p *peer) bool { return p.servesRightState() && p != orderer })
	if orderer == nil || witness == nil || w.faultyBlock.Load() > 0 {
		return false
	}

	height := orderer.height() + 1
	w.logf("%v will execute block %d wrongly", orderer, height)
	w.faultyBlock.Store(height)
	orderer.app.Diverge(height)
	if !w.waitFor(patience, func() bool { return witness.app.State().Height >= height }) {
		w.stalled("a ready replica does not execute the next block", witness)
	}
	w.pass(variant[time.Duration](s.Arg, 0, 1, 3) * w.setup.snapshotInterval())
	return true
}

// attend lets the operators watch their peers for a while.
func (w *network) attend(s step) bool {
	w.attendUntil(variant(s.Arg, 15*time.Second, 30*time.Second), func() bool { return false })
	return true
}

// attendUntil is waitFor with operators who follow the advice. A light load goes on, since an idle chain gets no new snapshot.
func (w *network) attendUntil(most time.Duration, holds func() bool) bool {
	defer w.clients.paused.Store(w.clients.paused.Swap(true))
	var submitted time.Time
	return w.waitFor(most, func() bool {
		if time.Since(submitted) >= 2*time.Second {
			submitted = time.Now()
			t := w.clients.sign(clientKey, w.anchor().height()+w.setup.Lifetime, 0)
			w.clients.submit(w.t.Context(), w.anchor(), t)
		}
		w.applyRemedies()
		return holds()
	})
}

// endMishaps mends the programs and the full disks, and lets the operators work until all replicas serve the right state.
func (w *network) endMishaps() {
	if !w.setup.Mishaps {
		return
	}
	w.unreadable.endAt(w.anchor().height())
	for _, p := range w.replicas() {
		p.app.Diverge(0)
		p.makeRoom()
	}

	needsWork := func(p *peer) bool { return !p.servesRightState() || p.process.Load().isWithoutSnapshots }
	isRepaired := func() bool {
		w.repairWrongReplica()
		return !slices.ContainsFunc(w.replicas(), needsWork)
	}
	if !w.attendUntil(2*patience, isRepaired) {
		w.stalled("the advice does not lead to the right state", w.replicas()[slices.IndexFunc(w.replicas(), needsWork)])
	}
	if w.misjudgement != "" {
		w.fail("a right replica is told that it has diverged", "%s", w.misjudgement)
	}
}
