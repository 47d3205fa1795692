package finality

import (
	"fmt"
	"slices"

	"grapevine/block"
	"grapevine/chain"
)

// signers are keys that have signed something together.
type signers struct {
	kind block.SealKind
	keys []block.PublicKey
}

// producer returns the signer of a header.
func producer(h *block.SignedHeader) signers {
	return signers{block.SealByOrderers, []block.PublicKey{h.Producer}}
}

// authority returns the keys that can sign seals of a kind, and their quorum.
func authority(r *chain.Rules, kind block.SealKind) (keys []block.PublicKey, quorum int) {
	if kind == block.SealByAdministrators {
		return r.Administrators, r.AdministratorThreshold
	}
	return r.Orderers, r.Threshold
}

// sealers returns the signers of a verified seal at a height.
func (c *Core) sealers(height uint64, s *block.Seal) signers {
	r, _ := c.state().RulesAt(height)
	keys, _ := authority(r, s.Kind)
	out := signers{kind: s.Kind}
	for i, key := range keys {
		if s.Signers>>i&1 == 1 {
			out.keys = append(out.keys, key)
		}
	}
	return out
}

// areQuorum reports whether the signers can finalize a block by the rules.
func (s signers) areQuorum(r *chain.Rules) bool {
	keys, quorum := authority(r, s.kind)
	for _, key := range s.keys {
		if slices.Contains(keys, key) {
			quorum--
		}
	}
	return quorum <= 0
}

// mayHalt reports whether a fault at a height halts this peer. If the faulty signers can no longer finalize a block, it reports the fault
// once for each set of rules.
func (c *Core) mayHalt(height uint64, reason error, faulty ...signers) bool {
	state := c.state()
	then, settled := state.RulesAt(height)
	if !settled {
		return false
	}
	if !slices.ContainsFunc(faulty, func(s signers) bool { return !s.areQuorum(state.Rules()) }) {
		return true
	}
	if !c.reported[then.Number] {
		put(&c.reported, then.Number, true)
		c.emit(Superseded{height, reason})
	}
	return false
}

// Contradicts handles two verified headers of different blocks at one height. The first is in the ledger or in progress. Contradicts
// reports whether the driver has to drop the second.
func (c *Core) Contradicts(first, second *block.SignedHeader) (drop bool) {
	height := second.Height
	r, settled := c.state().RulesAt(height)
	switch {
	case !c.IsCurrent(&second.Header):
		return true
	case r.NeedsSeal(), c.decisions.Covers(height), !c.IsCurrent(&first.Header):
		return false
	case r.IsRecovery(&first.Header), r.IsRecovery(&second.Header): // a lost orderer has signed the other block
		return false
	case !settled: // one of the two may be by a former orderer
		c.undecided = &[2]block.SignedHeader{*first, *second}
	case first.Producer != second.Producer: // neither orderer has equivocated, but this peer cannot know which block is valid
		reason := fmt.Errorf("two orderers have signed a block each, %s and %s", first.Header.ID(), second.Header.ID())
		if c.mayHalt(height, reason, producer(first), producer(second)) {
			c.haltAt(height, reason)
		}
	default:
		reason := fmt.Errorf("the orderer signed two blocks at height %d, %s and %s", height, first.Header.ID(), second.Header.ID())
		c.Faulty(first, chain.Equivocation(*first, *second), reason)
	}
	return true
}

// Durable records that the ledger has stored another block, so that the rules at another height are settled.
func (c *Core) Durable() {
	if pair := c.undecided; pair != nil {
		c.undecided = nil
		c.Contradicts(&pair[0], &pair[1])
	}
}

// Faulty handles a header whose producer has broken the rules by signing it. The evidence is nil if other peers could not verify any.
// If the peer has halted earlier without evidence, the evidence is still stored and sent.
func (c *Core) Faulty(h *block.SignedHeader, e *chain.Evidence, reason error) {
	if r, _ := c.state().RulesAt(h.Height); r.NeedsSeal() {
		if c.IsCurrent(&h.Header) && h.Height > c.tip {
			if c.isLeaders(&h.Header) {
				put(&c.used, h.Height, true)
			}
			c.emit(Refuse{h, reason})
		}
		return
	}
	if c.IsCurrent(&h.Header) {
		c.convict(h, e, reason)
	}
}

// WantsEvidence returns the rules by which a neighbour's evidence is verified. It returns nil if the evidence is ignored: the sender may
// know blocks that change the rules, or lack the administrators' decision.
func (d Decisions) WantsEvidence(s *chain.State, e *chain.Evidence) *chain.Rules {
	r, settled := s.RulesAt(e.Height())
	if !settled || r.NeedsSeal() || d.Covers(e.Height()) || isOfOtherBranch(e, r) {
		return nil
	}
	return r
}

// isOfOtherBranch reports whether a header in the evidence names other rules than those at its height. No peer of this chain accepts such
// a header, and an honest orderer may have signed it in a branch that the administrators have abandoned.
func isOfOtherBranch(e *chain.Evidence, r *chain.Rules) bool {
	return e.First.Params != r.Number || (e.Second != nil && e.Second.Params != r.Number)
}

// IsAbandoned reports whether stored evidence is about a branch that a chain has left. It need not be valid by any rules of the chain.
func IsAbandoned(s *chain.State, e *chain.Evidence) bool {
	r, settled := s.RulesAt(e.Height())
	isForeign := settled && (isOfOtherBranch(e, r) || !r.IsOrderer(e.First.Producer))
	return e.First.Params < r.Number || isForeign
}

// OnEvidence handles verified evidence from a neighbour: see WantsEvidence.
func (c *Core) OnEvidence(e *chain.Evidence) {
	c.convict(&e.First, e, fmt.Errorf("a peer sent evidence that the orderer broke the rules at height %d", e.Height()))
}

// Restore handles evidence that an earlier run has stored.
func (c *Core) Restore(e *chain.Evidence) {
	reason := fmt.Errorf("this node has stored evidence that the orderer broke the rules at height %d", e.Height())
	if IsAbandoned(c.state(), e) {
		return
	}
	_, settled := c.state().RulesAt(e.Height()) // if not, the ledger was lost since
	if !c.decisions.Covers(e.Height()) && (!settled || c.mayHalt(e.Height(), reason, producer(&e.First))) {
		c.halt.evidence, c.halt.faulty = e.Encode(), &e.First
		c.haltAt(e.Height(), reason)
		c.halt.isAhead = !settled
	}
}

// convict halts this peer because of the producer of a header.
func (c *Core) convict(h *block.SignedHeader, e *chain.Evidence, reason error) {
	if c.halt.evidence != nil || c.decisions.Covers(h.Height) || !c.mayHalt(h.Height, reason, producer(h)) {
		return
	}
	c.haltAt(h.Height, reason)
	c.halt.faulty = h
	if e != nil {
		c.halt.evidence = e.Encode()
		c.emit(Store{c.halt.evidence})
		c.send("", c.halt.evidence)
	}
}

// OnSealedHeader handles a neighbour's verified proof that another block is final at the height of one of this peer's.
func (c *Core) OnSealedHeader(s *chain.SealedHeader, own block.ID) {
	byAdministrators, isCovered := s.Seal.Kind == block.SealByAdministrators, c.decisions.Covers(s.Height)
	reason := fmt.Errorf("two blocks are sealed, %s and %s", own, s.Header.ID())
	switch {
	case isCovered && !byAdministrators, !c.mayHalt(s.Height, reason, c.sealers(s.Height, s.Seal)):
	case byAdministrators && !isCovered:
		c.leaveOut(s.Height, s.Header.ID())
	default:
		c.haltAt(s.Height, reason)
	}
}

// Refused handles a final block that is valid by itself, but not on top of the ledger. IsFork means that it has another parent.
func (c *Core) Refused(h *block.Header, isFork bool, reason error) {
	state := c.state()
	// A refutation does not show which of the former key's blocks are right, so that the parent may be of that key's choice.
	isDecided := h.Height <= max(c.decisions.Recovered, c.decisions.Trust.Height)
	if isFork && (isDecided || state.Rules().IsRecovery(h)) {
		c.leaveOut(state.Tip.Height, h.Parent)
		return
	}
	c.haltAt(h.Height, fmt.Errorf("the orderer signed block %s, which is invalid in this chain: %w", h.ID(), reason))
	if faulty := (&block.SignedHeader{Header: *h}); c.halt.faulty == nil && producer(faulty).areQuorum(state.Rules()) {
		c.halt.faulty = faulty
	}
}
