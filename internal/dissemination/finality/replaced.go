package finality

import (
	"slices"
	"time"

	"grapevine/block"
	"grapevine/chain"
)

// A peer that is behind cannot know whether the key that has halted it still orders. Since it appends nothing, it would never find out.
// So it repeats its evidence, and neighbours that are beyond it answer with a chain summary, whose closing blocks the peer verifies without
// the blocks between them. The repetition also halts neighbours that were too far behind to judge the evidence.

// RepeatInterval is the interval at which a halted peer repeats its evidence (a guess: short compared with an operator's reaction).
const RepeatInterval = 30 * time.Second

// trustAdvice is for a peer whose neighbours cannot prove that the network goes on.
const trustAdvice = "if the network goes on, and this lasts, start the peer with --trust HEIGHT:ID of the last block of a peer that you trust"

// refuted is a halt that a header of the next orderers has ended. It counts as a decision only until the ledger has replaced the faulty
// key: the neighbour has chosen the header, and the next orderers may be faulty too.
type refuted struct {
	faulty *block.SignedHeader
	by     *block.Header
	reason error // of the halt
}

// repeat repeats the evidence if that is due. If there is none, or it is too large, the faulty header asks for a refutation.
func (c *Core) repeat(now time.Time) {
	if c.halt.faulty == nil || c.halt.repeatAt.After(now) {
		return
	}
	switch inquiry := chain.EncodeInquiry(c.halt.faulty); {
	case c.halt.repeatAt.IsZero():
	case fits(c.halt.evidence):
		c.emit(Repeat{c.halt.evidence, inquiry})
	default:
		c.emit(Repeat{inquiry, inquiry})
	}
	c.halt.repeatAt = now.Add(RepeatInterval)
}

// faultRules returns the number of the rules under which a faulty header was signed. What the header says counts only if the chain
// cannot tell, since the faulty orderer has chosen it.
func faultRules(s *chain.State, faulty *block.SignedHeader) uint32 {
	if r, settled := s.RulesAt(faulty.Height); settled && producer(faulty).areQuorum(r) {
		return r.Number
	}
	return faulty.Params
}

// isReplacedBy reports whether rules of a chain are later than a faulty header, and do not let its producer finalize a block.
func isReplacedBy(s *chain.State, faulty *block.SignedHeader, r *chain.Rules) bool {
	return r.Number > faultRules(s, faulty) && !producer(faulty).areQuorum(r)
}

// Refutation returns the height of the chain summary which shows a halted neighbour that a chain has gone on after a faulty header, and the
// number of the rules that this neighbour knows already. The height is 0 if the chain shows nothing like that.
func (d Decisions) Refutation(s *chain.State, faulty *block.SignedHeader) (height uint64, known uint32) {
	known = faultRules(s, faulty)
	if isReplacedBy(s, faulty, s.Rules()) {
		for _, closing := range s.ChangedAt() {
			if r, _ := s.RulesAt(closing + 1); isReplacedBy(s, faulty, r) {
				return min(closing+1, s.Tip.Height), known
			}
		}
	}
	if faulty.Height <= d.Recovered {
		return min(d.Recovered, s.Tip.Height), known
	}
	return 0, known
}

// OnRefutation handles a neighbour's verified chain summary, whose closing blocks are above the tip. Ahead is the state after it. The driver
// must not be appending a block.
//
// An ordinary change of the orderer does not end a halt by itself: a thief can put the administrators' change into any branch. The new
// orderers must have signed a block above it.
func (c *Core) OnRefutation(s *chain.Snapshot, ahead *chain.State) {
	for _, b := range s.Closing {
		if b.Seal != nil && b.Seal.Kind == block.SealByAdministrators {
			c.EndHalt(&b.Header)
		}
	}
	last := &s.Last.Header
	if c.decisions.distrusts(last) || slices.ContainsFunc(s.Closing, func(b chain.Sealed) bool { return excludes(last, b.Height, b.ID()) }) {
		return
	}
	r, _ := ahead.RulesAt(last.Height)
	if f := c.halt.faulty; f != nil && !c.halt.isLeftOut && last.Height > c.state().Tip.Height && isReplacedBy(c.state(), f, r) {
		c.decisions.refuted = &refuted{f, last, c.halt.reason}
		c.resume(last)
	}
}

// Advanced records that the ledger has got a closing block, or continues at a chain summary that ends with a header. A halted peer can get
// there if the block was being written when the evidence arrived, or if it had no ledger. The driver must not be appending a block.
func (c *Core) Advanced(last *block.Header) {
	f, state := c.halt.faulty, c.state()
	if r := c.decisions.refuted; r != nil && isReplacedBy(state, r.faulty, state.Rules()) {
		c.decisions.refuted = nil
	}
	if f != nil && !c.halt.isLeftOut && (f.Height <= c.decisions.Recovered || isReplacedBy(state, f, state.Rules())) {
		c.resume(last)
	}
}
