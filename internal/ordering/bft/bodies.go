package bft

import (
	"maps"
	"slices"

	"grapevine/block"
)

// usualBodies is the number of blocks that an orderer uses at a height, unless it is a new leader.
const usualBodies = 4

// awaited appends the blocks for which the next vote or proposal waits. That is one block, that of the furthest phase.
// A new leader waits for any of up to n − quorum + 1, since faulty orderers may name blocks that nobody has any more.
func (c *Core) awaited(ids []block.ID) []block.ID {
	prepared := c.instance.quorums[Prepare]
	p := c.offer()
	switch {
	case c.instance.decided != nil:
		return append(ids, c.instance.decided.Block)
	case c.instance.quorums[Sign] != nil:
		return append(ids, c.instance.quorums[Sign].Block)
	case prepared != nil && prepared.Round == c.state.Round:
		return append(ids, prepared.Block)
	case p != nil:
		return append(ids, p.Block)
	case c.state.Round == 0 || !c.mayPropose():
		return append(ids, c.vouched())
	}

	// This orderer leads a later round, and has not proposed yet.
	_, candidates := c.changes()
	for _, i := range candidates {
		if x := c.instance.slots[RoundChange][i].Certificate; x != nil {
			ids = append(ids, x.Block)
		}
	}
	return ids
}

// Wanted returns the blocks at the next height that the driver has to fetch and check: see awaited. After a restart the
// block of the State is among them, which the driver has stored. The answer for a valid block is Checked.
func (c *Core) Wanted() (ids []block.ID) {
	if !c.takesPart() || !c.isCurrent(&c.state) {
		return nil
	}

	needed := make([]block.ID, 0, usualBodies)
	needed = append(needed, c.state.Body())
	needed = c.awaited(needed)

	for _, id := range needed {
		if !id.IsZero() && !c.Holds(id) && !slices.Contains(ids, id) {
			ids = append(ids, id)
		}
	}
	return ids
}

// Valid is a block that has passed the complete check on top of its parent, by the rules of its height. A mere block or
// header does not implement it.
type Valid interface{ ValidHeader() *block.Header }

// Checked reports that the driver holds a valid block.
func (c *Core) Checked(b Valid) {
	if h := b.ValidHeader(); h.Height == c.height && h.Parent == c.parent.ID {
		c.instance.bodies[h.ID()] = h
	}
}

// Holds reports whether the driver has to keep a block.
func (c *Core) Holds(id block.ID) bool { return c.instance.bodies[id] != nil }

// dropBodies forgets the blocks that this orderer no longer uses.
func (c *Core) dropBodies() {
	if len(c.instance.bodies) == 0 {
		return
	}

	used := make([]block.ID, 0, usualBodies)
	if c.isCurrent(&c.state) {
		if p := c.instance.proposal; p != nil {
			used = append(used, p.Block)
		}
		used = append(used, c.state.Body(), c.state.Voted)
		used = c.awaited(used)
	}

	maps.DeleteFunc(c.instance.bodies, func(id block.ID, _ *block.Header) bool { return !slices.Contains(used, id) })
}
