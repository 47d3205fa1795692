package node

import (
	"fmt"
	"os"

	"grapevine/block"
	"grapevine/chain"
	"grapevine/internal/dissemination/finality"
	"grapevine/ordering"
)

// readEvidence reads the stored evidence, which is nil if there is none. Settled means that the chain's state knows who ordered at its
// height.
func readEvidence(path string, state *chain.State) (e *chain.Evidence, settled bool, err error) {
	settled = true
	e, err = ordering.ReadEvidence(path, func(h uint64) (r *chain.Rules) {
		r, settled = state.RulesAt(h)
		return r
	})
	if err == nil {
		return e, settled, nil
	}
	if e := readAbandoned(path, state); e != nil {
		return e, settled, nil
	}
	return nil, settled, err
}

// readAbandoned returns the stored evidence if it is about a branch that the chain has left, and otherwise nil. The rules of that branch
// are unknown, so that only the signatures can be verified.
func readAbandoned(path string, state *chain.State) *chain.Evidence {
	raw, err := os.ReadFile(path)
	if err != nil {
		return nil
	}
	e, err := chain.DecodeEvidence(raw)
	if err != nil || !finality.IsAbandoned(state, e) {
		return nil
	}
	signer := &chain.Rules{Network: state.Rules().Network, Orderers: []block.PublicKey{e.First.Producer}}
	if signer.VerifySigner(&e.First) != nil || e.Second != nil && signer.VerifySigner(e.Second) != nil {
		return nil
	}
	return e
}

// describeEvidence says what stored evidence means for a peer whose chain has a state. The file stays after the end of a halt.
func describeEvidence(e *chain.Evidence, state *chain.State) string {
	if _, settled := state.RulesAt(e.Height()); finality.IsAbandoned(state, e) || settled && state.SoloSince(e.First.Producer) == 0 {
		return fmt.Sprintf("a proof against a former orderer, at height %d: it does not halt this node", e.Height())
	}
	return fmt.Sprintf("a proof against the orderer, at height %d: this node appends no more blocks, unless the administrators have ended the halt", e.Height())
}
