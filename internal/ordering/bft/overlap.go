package bft

import (
	"time"

	"grapevine/block"
)

// A decided block is final, so its producer can propose the next one while the signatures are still being collected.
// That proposal reaches the other orderers together with the seal, and saves them a delay at each height.
//
// Only the proposal is early. It is not signed, and nothing of it is stored. Every orderer, also the leader, checks the
// block and votes when its ledger has the parent. So a crash, another round or the administrators' recovery in between
// merely lose a proposal.

// overlap is what a leader knows about the height after the next block.
type overlap struct {
	// isQuick is set if the last block took at most half of the time-out from its proposal to the ledger. A transaction
	// that just misses an early proposal waits for three blocks to be appended, and the watch against censorship allows
	// for one and a half time-outs.
	isQuick  bool
	proposal *Message // nil: none
}

// WantsEarlyDraft returns the decided block on top of which this orderer would propose a new one, or zero. The driver
// holds that block.
func (c *Core) WantsEarlyDraft() block.ID {
	decided := c.state.Decided
	if decided == nil || c.overlap.proposal != nil {
		return block.ID{}
	}

	// Rule overlapWhenQuick: after a slow block, an early one could get a correct leader replaced: see overlap.isQuick.
	if !c.overlap.isQuick {
		return block.ID{}
	}

	staysLeader := c.Leads() && c.isAble() && c.term.wishes[c.self] == 0
	h := c.instance.bodies[decided.Block]
	isOwnBlock := h != nil && h.Producer == c.cfg.Self
	if !staysLeader || !isOwnBlock {
		return block.ID{}
	}

	// Rule overlapWithinRules: after a closing block, other rules and other orderers may apply.
	if h.Closing {
		return block.ID{}
	}
	return decided.Block
}

// ProposeEarly proposes a block that the driver has drafted on top of WantsEarlyDraft. The driver spreads it, and later
// fetches and checks it like that of another leader: see Wanted.
func (c *Core) ProposeEarly(b Valid) {
	h := b.ValidHeader()
	c.overlap.proposal = &Message{Vote: Vote{Kind: Propose, Height: h.Height, Parent: h.Parent, Block: h.ID()}}
	c.emit(Send{c.others, c.overlap.proposal})
}

// beginOverlapped begins the next height with the early proposal, unless the ledger has another parent. Offered is when
// the last height got its first proposal.
func (c *Core) beginOverlapped(now, offered time.Time) {
	if m := c.overlap.proposal; m != nil && m.Parent == c.parent.ID && c.mayPropose() {
		c.instance.proposal = m
	}
	c.overlap = overlap{isQuick: !offered.IsZero() && now.Sub(offered) <= c.Timeout()/2}
}
