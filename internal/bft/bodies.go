package bft

import (
	"maps"
	"slices"

	"grapevine/block"
)

// usualBodies is the length of a result of needed, except at a new leader.
const usualBodies = 7

// needed appends the blocks that this orderer uses at the next height: at most n + 7. The list may have duplicates and zeros.
func (c *Core) needed(ids []block.ID) []block.ID {
	if !c.takesPart() || !c.isCurrent(&c.state) {
		return ids
	}
	ids = append(ids, c.state.Body(), c.state.Voted)
	for _, p := range [...]*Message{c.offer(), c.now.proposal} {
		if p != nil {
			ids = append(ids, p.Block)
		}
	}
	if x := c.now.quorums[Prepare]; x != nil && (x.Round == c.state.Round || c.off(commitInRound)) {
		ids = append(ids, x.Block)
	}
	for _, x := range [...]*Certificate{c.now.decided, c.now.quorums[Sign]} {
		if x != nil {
			ids = append(ids, x.Block)
		}
	}
	if c.state.Round > 0 && c.mayPropose() {
		for i := range c.set.Orderers {
			if m := c.current(RoundChange, i); m != nil && m.Certificate != nil {
				ids = append(ids, m.Certificate.Block)
			}
		}
	}
	return ids
}

// Wanted returns the blocks at the next height that the driver has to fetch and check. The answer for a valid block is Checked.
// After a decision no other block is wanted, since it could displace the decided one in the dissemination.
func (c *Core) Wanted() (ids []block.ID) {
	for _, id := range c.needed(make([]block.ID, 0, usualBodies)) {
		if x := c.now.decided; x != nil && id != x.Block {
			continue
		}
		if !id.IsZero() && !c.Holds(id) && !slices.Contains(ids, id) {
			ids = append(ids, id)
		}
	}
	return ids
}

// Valid is a block that has passed the complete check on top of its parent, by the rules of its height. A mere block or header does not
// implement it.
type Valid interface{ ValidHeader() *block.Header }

// Checked reports that the driver holds a valid block.
func (c *Core) Checked(b Valid) {
	if h := b.ValidHeader(); h.Height == c.height && h.Parent == c.parent.ID {
		c.now.bodies[h.ID()] = h
	}
}

// Holds reports whether the driver has to keep a block.
func (c *Core) Holds(id block.ID) bool { return c.now.bodies[id] != nil }

// dropBodies forgets the blocks that this orderer no longer uses.
func (c *Core) dropBodies() {
	if len(c.now.bodies) > 0 {
		ids := c.needed(make([]block.ID, 0, usualBodies))
		maps.DeleteFunc(c.now.bodies, func(id block.ID, _ *block.Header) bool { return !slices.Contains(ids, id) })
	}
}
