package life

import (
	"math/rand/v2"
	"slices"

	"grapevine/block"
	"grapevine/block/sig"
	"grapevine/chain"
	"grapevine/internal/test/generators/explore"
)

// guestKey signs every other transaction in lives with writers. It gains and loses write access, whereas clientKey always has it.
var guestKey = sig.NewKey([32]byte{10})

const (
	accessAction = "introduce or lift the list of writers"
	guestAction  = "add or remove a writer"
)

// writerActions are the actions that only addWriters chooses.
var writerActions = []action{
	{accessAction, 0, changing(toggleWriteAccess)},
	{guestAction, 0, changing(toggleGuest)},
}

// addWriters gives half of the lives a guest, and mixes in changes of its access. It has a random stream of its own.
func addWriters(seed uint64, s *setup, steps []step) []step {
	rng := rand.New(rand.NewPCG(seed, 2))
	if s.Guest = rng.IntN(2) == 0; !s.Guest {
		return steps
	}
	s.Writers = rng.IntN(2) == 0
	for range 2 + rng.IntN(4) {
		added := step{Action: choose(rng, accessAction, guestAction, guestAction), Millis: rng.IntN(choose(rng, 50, 2000))}
		steps = slices.Insert(steps, rng.IntN(len(steps)+1), added)
	}
	return steps
}

func toggleWriteAccess(_ *network, r *chain.Rules, _ step) []chain.Step {
	if r.WritersOnly {
		return []chain.Step{{Action: chain.SetWriteAccess, Value: chain.WriteAll}}
	}
	steps := []chain.Step{{Action: chain.SetWriteAccess, Value: chain.WriteListed}}
	if !r.Writers.Has(clientKey.Public()) {
		steps = append(steps, chain.Step{Action: chain.AddWriter, Key: clientKey.Public()})
	}
	return steps
}

func toggleGuest(_ *network, r *chain.Rules, _ step) []chain.Step {
	if r.Writers.Has(guestKey.Public()) {
		return []chain.Step{{Action: chain.RemoveWriter, Key: guestKey.Public()}}
	}
	return []chain.Step{{Action: chain.AddWriter, Key: guestKey.Public()}}
}

// checkGuest checks that the guest may write at the height of its transaction.
func (h *history) checkGuest(p *peer, height uint64, t *block.Tx) {
	explore.Count("transactions of the guest", 1)
	if r, settled := p.ledger().State().RulesAt(height); settled && r.WritersOnly && !r.Writers.Has(t.Sender) {
		h.w.fail("a payload is from no writer", "%v has transaction %s at height %d", p, t.ID().Short(), height)
	}
}
