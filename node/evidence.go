package node

import (
	"fmt"

	"grapevine/chain"
	"grapevine/ordering"
)

// readEvidence reads the stored evidence, which is nil if there is none. Settled means that the chain's state knows who ordered at its
// height. Evidence about a branch that the administrators have left out is valid by the rules before their block.
func readEvidence(path string, state *chain.State) (e *chain.Evidence, settled bool, err error) {
	var height uint64
	settled = true
	e, err = ordering.ReadEvidence(path, func(h uint64) (r *chain.Rules) {
		height = h
		r, settled = state.RulesAt(h)
		return r
	})
	if err == nil {
		return e, settled, nil
	}
	for _, closing := range state.ChangedAt() {
		before, _ := state.RulesAt(closing)
		if closing >= height || before.NeedsSeal() {
			continue
		}
		if e, err := ordering.ReadEvidence(path, func(uint64) *chain.Rules { return before }); err == nil {
			return e, settled, nil
		}
	}
	return nil, settled, err
}

// describeEvidence says what stored evidence means for a peer whose chain has a state. The file stays after the end of a halt.
func describeEvidence(e *chain.Evidence, state *chain.State) string {
	if r, settled := state.RulesAt(e.Height()); e.First.Params < r.Number || settled && state.SoloSince(e.First.Producer) == 0 {
		return fmt.Sprintf("a proof against a former orderer, at height %d: it does not halt this node", e.Height())
	}
	return fmt.Sprintf("a proof against the orderer, at height %d: this node appends no more blocks, unless the administrators have ended the halt", e.Height())
}
