package life

import (
	"context"
	"math/rand/v2"
	"slices"
	"time"
)

const stepDownAction = "step down"

var stepDownActions = []action{{stepDownAction, 0, (*network).stepDown}}

// addStepDowns lets the leader step down a few times.
func addStepDowns(rng *rand.Rand, steps []step) []step {
	for range 1 + rng.IntN(3) {
		added := choose(rng, steps...)
		added.Action = stepDownAction
		steps = slices.Insert(steps, rng.IntN(len(steps)), added)
	}
	return steps
}

// stepDown asks the producer of the last block to step down, until it has a successor or the orderers have no quorum.
func (w *network) stepDown(s step) bool {
	tip, err := w.anchor().ledger().Header(w.anchor().height())
	if err != nil { // the chain is empty
		return false
	}
	isAble := func(p *peer) bool {
		// An orderer that was rolled back may not know that the leader has changed, until it gets the next block.
		isRolledBack := p.oldCopyUntil > w.anchor().height()
		return p.isReady() && !isRolledBack && ordersByBFT(p.rules()) && p.rules().IsOrderer(p.key.Public())
	}
	p := w.find(s, func(p *peer) bool { return p.key.Public() == tip.Producer && isAble(p) })
	if p == nil {
		return false
	}

	isOver := func() bool {
		ctx, cancel := context.WithTimeout(w.t.Context(), 2*time.Second)
		defer cancel()
		leader, err := p.node().StepDown(ctx)
		if leader == p.key.Public() {
			w.fail("a leader that has stepped down still leads", "%v", p)
		}
		return err == nil || !isAble(p) || !w.hasQuorum()
	}
	if !w.waitFor(patience, isOver) {
		w.stalled("enough orderers are ready, and a leader cannot step down", p)
	}
	return true
}
