package finality

import (
	"fmt"

	"grapevine/block"
	"grapevine/chain"
)

// If too few orderers are left, the administrators seal a closing block, which names other orderers. The lost orderers may have signed
// blocks at the same heights. If they return, these blocks are no evidence, and halt nobody.
//
// Such a block also ends a halt. Peers halt when an orderer has signed two blocks at one height, as after the theft of its key. The
// administrators then replace the orderer, and their block follows one of the two.

// Decisions are the choices between branches that the operator and the administrators have made. A copy is safe for concurrent use.
type Decisions struct {
	Trust     block.Tip     // see Config.Trust
	Recovered uint64        // height of the administrators' last closing block, or of Closing; 0: none
	Closing   *block.Header // the administrators' block that has ended a halt: see Resumed; nil: none has
	refuted   *refuted      // nil: none
}

// Decisions returns the decisions so far.
func (c *Core) Decisions() Decisions { return c.decisions }

// Covers reports whether the operator or the administrators have decided which block is right at a height.
func (d Decisions) Covers(height uint64) bool {
	isRefuted := d.refuted != nil && height <= d.refuted.by.Height
	return height <= max(d.Recovered, d.Trust.Height) || isRefuted
}

// IsProvisional reports whether only a refutation has ended the last halt, so that the administrators may still decide otherwise.
func (d Decisions) IsProvisional() bool { return d.refuted != nil }

// Check returns an error if the operator or the administrators have decided for another block at the same height.
func (d Decisions) Check(height uint64, id block.ID) error {
	if t := d.Trust; t.Height == height && t.ID != id {
		return fmt.Errorf("the operator trusts block %s at height %d", t.ID, t.Height)
	}
	if h := d.Closing; h != nil && excludes(h, height, id) {
		return fmt.Errorf("the administrators have ended a halt with block %s at height %d", h.ID(), h.Height)
	}
	if r := d.refuted; r != nil && excludes(r.by, height, id) {
		return fmt.Errorf("the next orderers have ended a halt with block %s at height %d", r.by.ID(), r.by.Height)
	}
	return nil
}

// excludes reports whether a header shows that its chain has another block at a height.
func excludes(h *block.Header, height uint64, id block.ID) bool {
	isOtherBlock := height == h.Height && id != h.ID()
	hasOtherParent := height+1 == h.Height && id != h.Parent
	return isOtherBlock || hasOtherParent
}

// distrusts reports whether a header shows that its chain lacks the block that the operator trusts.
func (d Decisions) distrusts(h *block.Header) bool {
	return d.Trust.Height > 0 && excludes(h, d.Trust.Height, d.Trust.ID)
}

// Accepting handles the header of a block before Accepted. The administrators' closing block overrules a seal that this peer has for
// another block at its height, which it could not append.
func (c *Core) Accepting(h *block.Header) {
	if r, _ := c.state().RulesAt(h.Height); r.IsRecovery(h) {
		c.decisions.Recovered = max(c.decisions.Recovered, h.Height)
	}
}

// Closed handles a closing block that the ledger has. Its seal may be nil. If the administrators have made the block, all neighbours
// get the proof, since they may have halted.
func (c *Core) Closed(s *chain.SealedHeader) {
	if s.Seal != nil && IsRecovery(c.state(), s) {
		c.decisions.Recovered, c.recovery = max(c.decisions.Recovered, s.Height), s.Encode()
		c.send("", c.recovery)
		if c.halt.isAhead && c.halt.faulty.Params <= s.Params { // the evidence may be about a branch without this block
			c.resume(&s.Header)
		}
	}
	c.Advanced(&s.Header)
}

// IsRecovery reports whether the administrators have made a closing block of a chain. In a network without administrators, the orderer's
// key seals its own closing block in their place.
func IsRecovery(state *chain.State, s *chain.SealedHeader) bool {
	r, _ := state.RulesAt(s.Height)
	isByAdministrators := s.Seal != nil && s.Seal.Kind == block.SealByAdministrators
	return r.IsRecovery(&s.Header) || isByAdministrators
}

// EndHalt handles the header of a closing block that the administrators have sealed, and that the ledger does not have. Whatever an
// orderer has signed up to that height, the blocks below the closing block are right. If this peer's last block is not one of them,
// only its operator can decide to give it up. The driver must not be appending a block.
func (c *Core) EndHalt(closing *block.Header) {
	tip, height, reason := c.state().Tip, c.halt.height, c.halt.reason
	if r := c.decisions.refuted; r != nil && reason == nil { // the refutation may be from a branch that the administrators have abandoned
		height, reason = r.faulty.Height, r.reason
	}
	isOlder := closing.Height < height // it has ended an earlier halt
	canEnd := reason != nil && !c.halt.isLeftOut
	isNewRecovery := closing.Closing && !isOlder && closing.Height > tip.Height
	if !canEnd || !isNewRecovery || c.decisions.distrusts(closing) {
		return
	}
	if closing.Height == tip.Height+1 && closing.Parent != tip.ID {
		c.leaveOut(tip.Height, closing.Parent)
		return
	}
	c.decisions.Recovered, c.decisions.Closing, c.decisions.refuted = max(c.decisions.Recovered, closing.Height), closing, nil
	c.halt.reason = reason
	c.resume(closing)
}

func (c *Core) resume(by *block.Header) {
	c.emit(Resumed{by, c.halt.reason})
	c.halt = halt{}
}
