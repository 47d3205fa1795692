package life

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"grapevine/chain"
	"grapevine/internal/test/generators/explore"
)

// Healing every fault hides a peer that is stuck, since the returning peers dial it and resend what it lacks. So after the last step
// only a quorum and some members are healed (TigerBeetle, "Simulation Testing For Liveness", 2023).

const healedQuorums = "healed quorums"

// survivors are the peers that have to make progress while all other faults last.
type survivors struct {
	w     *network
	rules *chain.Rules // by which they are a quorum
	peers []*peer
}

// checkQuorumAlone checks that survivors commit what they have acknowledged, and agree. No operator acts meanwhile.
func (w *network) checkQuorumAlone() {
	defer w.clients.paused.Store(w.clients.paused.Swap(true))
	rng := rand.New(rand.NewPCG(w.seed, 4))
	s := w.drawSurvivors(rng)
	if s == nil {
		explore.Count("lives without an intact quorum", 1)
		return
	}
	w.logf("only the faults among %v are healed", s.peers)
	s.heal()

	// The new transaction comes last, so that it cannot help the earlier ones along.
	entry := choose(rng, s.peers...)
	isKept := s.awaitCommits() && s.awaitAcceptance(entry) && s.awaitCommits()
	if isKept {
		explore.Count(healedQuorums, 1)
	}
}

// drawSurvivors draws a quorum of the orderers, preferably running ones, and adds the anchor and some running members. It returns nil
// if too many orderers may need their operators.
func (w *network) drawSurvivors(rng *rand.Rand) *survivors {
	s := &survivors{w: w, rules: w.anchor().rules(), peers: []*peer{w.anchor()}}
	others := w.admitted()[1:]
	rng.Shuffle(len(others), func(i, j int) { others[i], others[j] = others[j], others[i] })

	var running, stopped []*peer // orderers
	for _, p := range others {
		switch {
		case !p.isIntact():
		case s.orders(p) && p.runs():
			running = append(running, p)
		case s.orders(p):
			stopped = append(stopped, p)
		case p.runs() && rng.IntN(3) > 0:
			s.peers = append(s.peers, p)
		}
	}

	needed := s.rules.Threshold
	if s.orders(w.anchor()) && w.anchor().isIntact() {
		needed--
	}
	orderers := slices.Concat(running, stopped)
	if len(orderers) < needed {
		return nil
	}
	s.peers = append(s.peers, orderers[:needed]...)
	return s
}

// isIntact reports whether a peer has never had a reason to doubt what it has signed.
func (p *peer) isIntact() bool { return !p.hasForgot.Load() && !p.joinedEarly.Load() }

func (s *survivors) orders(p *peer) bool { return s.rules.IsOrderer(p.key.Public()) }

// heal lets the survivors run and reach each other, and keeps the other peers' outages from ending.
func (s *survivors) heal() {
	for _, p := range s.w.peers() {
		switch {
		case p.isConnected():
		case slices.Contains(s.peers, p):
			p.disconnectFor(0)
		default:
			p.disconnectFor(time.Hour)
		}
	}
	for _, p := range s.peers {
		for _, other := range s.peers {
			s.w.cuts.Delete(route{p, other})
		}
		p.start()
	}
}

// await fails unless a condition holds in time. It reports false if the promise of progress has ceased to apply.
func (s *survivors) await(finding string, holds func() bool) bool {
	s.w.waitFor(patience, func() bool { return holds() || s.areSuperseded() })
	if holds() {
		return true
	}

	if !s.areSuperseded() && !slices.ContainsFunc(s.peers, s.needsOperator) {
		s.w.stalled("a quorum can connect, and "+finding, s.peers)
	}
	explore.Count("excused quorums", 1)
	return false
}

// awaitCommits waits until the survivors have no acknowledged transaction pending, and the same height. Forks are checked elsewhere.
func (s *survivors) awaitCommits() bool {
	isTheirs := func(r receipt) bool { return slices.Contains(s.peers, r.peer) }
	oweNothing := func() bool { return !slices.ContainsFunc(s.w.clients.owed(), isTheirs) }

	differs := func(p *peer) bool { return p.height() != s.w.anchor().height() }
	agree := func() bool { return !slices.ContainsFunc(s.peers, differs) }

	return s.await("an acknowledged transaction is not committed", oweNothing) && s.await("a peer stays behind", agree)
}

// awaitAcceptance submits a new transaction until a peer acknowledges it. A peer whose application is out of order may refuse it.
func (s *survivors) awaitAcceptance(p *peer) bool {
	isAccepted := false
	return s.await("a peer refuses a valid transaction", func() bool {
		if !isAccepted {
			t := s.w.clients.sign(clientKey, p.height()+p.rules().Limits.MaxLifetime, 0)
			isAccepted = s.w.clients.submit(s.w.t.Context(), p, t)
		}
		return isAccepted || s.w.setup.Apps
	})
}

// areSuperseded reports whether a change that was still under way has altered the quorum, or removed a survivor.
func (s *survivors) areSuperseded() bool {
	return slices.ContainsFunc(s.w.peers(), func(p *peer) bool {
		r := p.rules()
		hasSameQuorum := slices.Equal(r.Orderers, s.rules.Orderers) && r.Threshold == s.rules.Threshold && r.BFT == s.rules.BFT
		isRemoved := func(survivor *peer) bool { return !r.Admits(survivor.key.Public()) }
		return r.Number > s.rules.Number && (!hasSameQuorum || slices.ContainsFunc(s.peers, isRemoved))
	})
}

// needsOperator reports whether the manual lets a survivor wait: its next block is pruned, or it is the only orderer, and all
// survivors together are too few for its startup quorum.
func (s *survivors) needsOperator(p *peer) bool {
	isOnlyOrderer := s.orders(p) && len(s.rules.Orderers) == 1
	awaitsPeers := strings.Contains(fmt.Sprint(p.node().Ready()), "--alone")
	missesSurvivor := slices.ContainsFunc(s.peers, func(other *peer) bool {
		return other != p && !slices.Contains(p.node().Neighbours(), other.node().ID())
	})
	return p.needsNewLedger() || isOnlyOrderer && awaitsPeers && !missesSurvivor
}
