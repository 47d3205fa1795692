package life

import (
	"math/rand/v2"
	"slices"
	"sync"

	"grapevine/block/sig"
	"grapevine/internal/home/witness"
)

// Nobody sees a member depart that is retired while all peers are stopped. Such members must not add up in what the others store.

const replaceMemberAction = "replace a member while all are stopped"

// retirementActions are the actions that only addRetirements chooses.
var retirementActions = []action{{replaceMemberAction, 0, (*network).replaceMember}}

// addRetirements begins lives of open networks with enough replacements for the retired members to outnumber the others. It draws
// all lives with one orderer, whose startup quorum counts the stored members, and a quarter of the others.
func addRetirements(seed uint64, s setup, steps []step) []step {
	rng := rand.New(rand.NewPCG(seed, 9))
	isDrawn := s.Orderers == 1 || rng.IntN(4) == 0
	if s.Permissioned || !isDrawn {
		return steps
	}

	var replacements []step
	for range s.Peers {
		replacements = append(replacements, step{Action: replaceMemberAction, Peer: rng.IntN(60), Arg: rng.IntN(720), Millis: rng.IntN(6000)})
	}
	return slices.Concat(replacements, steps)
}

// replaceMember stops all peers, and starts them with a newcomer in the place of a plain member. They must commit without a remedy.
func (w *network) replaceMember(s step) bool {
	p := w.find(s, func(p *peer) bool { return p != w.anchor() && !p.rules().IsOrderer(p.key.Public()) })
	if p == nil {
		return false
	}
	defer w.clients.paused.Store(w.clients.paused.Swap(true))
	w.settle()

	var stopping sync.WaitGroup
	for _, each := range w.peers() {
		stopping.Go(variant(s.Arg, each.stop, each.kill))
	}
	stopping.Wait()

	p.home.isLost.Store(true)
	p.key, p.home = sig.NewKey([32]byte{2, byte(len(w.hosts))}), w.newHome()
	w.must(witness.Write(p.home.dir, p.key.Public()))
	w.giveNewAddress(p)

	w.settle()
	w.pass(acquaintanceTime)
	return true
}
