package finality

import (
	"cmp"
	"maps"
	"slices"

	"grapevine/block"
	"grapevine/dissemination/message"
)

// The admission rule for blocks that need a seal. A peer holds and relays a block if
//
//   - the block is sealed; or
//   - the leader has signed it, it is the first such block at its height, and at most maxRun heights above the highest
//     sealed header.
//
// The leader is the producer of that header, who leads round 0 of the next height. Every peer can tell so without
// seeing a vote. An orderer also holds the blocks that it proposes or waits for, and gives them only to other orderers
// until they are sealed. So an orderer that does not lead costs a peer nothing, and a faulty leader costs it one block
// at each height.

const (
	// maxRun lets the leader's blocks overtake the seals of their parents.
	maxRun = 3
	// maxPrivate is the number of private blocks beyond which an orderer keeps only those that it waits for: the
	// proposals of a few rounds. It spreads an earlier one again if it has voted for it.
	maxPrivate = 4
)

// admission is the state of the admission rule.
type admission struct {
	sealedHeight uint64          // of the highest sealed header
	leader       block.PublicKey // its producer; the first orderer if the rules do not name that key
	used         map[uint64]bool // the heights above the tip at which the leader has had its block
	held         []heldBlock     // the unsealed blocks in progress, in order of arrival
	wanted       []block.ID      // see Want; once for each call
}

// heldBlock is an unsealed block in progress.
type heldBlock struct {
	id        block.ID
	height    uint64
	admission message.Admission
	partial   block.Seal // the signatures so far: see partial.go
}

// Admit decides what this peer does with a block whose header is verified. Unless it declines the block, the driver
// calls Hold when it has begun it.
func (c *Core) Admit(id block.ID, h *block.Header) message.Admission {
	if r, _ := c.state().RulesAt(h.Height); !r.NeedsSeal() {
		return message.Public
	}
	c.Announced(id, h) // first, since a seal may have waited for this header

	final, isDecided := c.final[h.Height]
	held := slices.IndexFunc(c.held, func(x heldBlock) bool { return x.id == id })
	switch {
	case h.Height <= c.tip, isDecided && final.id != id: // the height is taken
		return message.Declined
	case isDecided: // the block is sealed
		return message.Public
	case held >= 0: // it has been admitted before
		return c.held[held].admission
	case c.isLeaders(h) && !c.used[h.Height]: // it is the leader's first at its height
		return message.Public
	case c.isWanted(id):
		return message.Private
	}
	return message.Declined
}

// AdmitOwn is Admit for a block that this peer's orderer spreads. It declines a block only if its height is decided
// otherwise.
func (c *Core) AdmitOwn(id block.ID, h *block.Header) message.Admission {
	c.Want(id)
	defer c.Unwant(id)
	return c.Admit(id, h)
}

// isLeaders reports whether the leader has signed a header, at a height of its run.
func (c *Core) isLeaders(h *block.Header) bool {
	return h.Producer == c.leader && h.Height <= min(c.sealedHeight+maxRun, c.tip+MaxAhead)
}

// Hold records that the driver has begun a block that Admit has admitted. The block is in progress until Forget.
func (c *Core) Hold(id block.ID, h *block.Header, a message.Admission) {
	if r, _ := c.state().RulesAt(h.Height); !r.NeedsSeal() {
		return
	}
	c.addHeader(id, h)
	if _, isDecided := c.final[h.Height]; isDecided {
		return
	}

	c.Forget(id) // it may be held already
	if a == message.Public {
		put(&c.used, h.Height, true)
	}
	if a == message.Private {
		c.limitPrivate()
	}
	c.held = append(c.held, heldBlock{id: id, height: h.Height, admission: a})
}

// limitPrivate evicts the oldest private block that the orderer does not wait for, if there are maxPrivate of these.
func (c *Core) limitPrivate() {
	var unwanted []block.ID
	for _, x := range c.held {
		if x.admission == message.Private && !c.isWanted(x.id) {
			unwanted = append(unwanted, x.id)
		}
	}

	if len(unwanted) >= maxPrivate {
		c.emit(Evict{unwanted[0]})
	}
}

// Forget handles the end of a block in progress. Its header is kept, and the leader gets no other block at its height.
func (c *Core) Forget(id block.ID) {
	c.held = slices.DeleteFunc(c.held, func(x heldBlock) bool { return x.id == id })
}

// Want records that this peer's orderer waits for a block, until Unwant. It reports whether the block has been declined
// or given up, so that the orderer has to request it.
func (c *Core) Want(id block.ID) (isMissed bool) {
	c.wanted = append(c.wanted, id)

	h, wasAnnounced := c.headers[id]
	_, isDecided := c.final[h.height]
	isHeld := slices.ContainsFunc(c.held, func(x heldBlock) bool { return x.id == id })
	return wasAnnounced && !isDecided && !isHeld
}

// isWanted reports whether this peer's orderer waits for a block.
func (c *Core) isWanted(id block.ID) bool { return slices.Contains(c.wanted, id) }

// Unwant undoes one call of Want.
func (c *Core) Unwant(id block.ID) {
	if i := slices.Index(c.wanted, id); i >= 0 {
		c.wanted = slices.Delete(c.wanted, i, i+1)
	}
}

// Spare returns the blocks that may make room for one at a height, in the order in which they are given up: the
// highest, and then the oldest.
func (c *Core) Spare(height uint64) (ids []block.ID) {
	mustStay := func(x heldBlock) bool { return x.height < height || c.isWanted(x.id) }
	list := slices.DeleteFunc(slices.Clone(c.held), mustStay)

	slices.SortStableFunc(list, func(a, b heldBlock) int { return cmp.Compare(b.height, a.height) })
	for _, x := range list {
		ids = append(ids, x.id)
	}
	return ids
}

// Outranks reports whether a block displaces another one in progress, with which it cannot be held together. A sealed
// block outranks unsealed ones, and a wanted block those that the orderer has wanted earlier or not at all.
func (c *Core) Outranks(id, other block.ID) bool {
	rank := func(id block.ID) int {
		if h, isKnown := c.headers[id]; isKnown && c.final[h.height].id == id {
			return len(c.wanted)
		}
		return slices.Index(c.wanted, id)
	}
	return rank(id) > rank(other)
}

// decide handles a final block. It evicts the blocks that have lost against it, and after a change of the leader the
// former leader's. The producer is zero while the header is unknown.
func (c *Core) decide(tip block.Tip, producer block.PublicKey) {
	isNewLeader := false
	if tip.Height > c.sealedHeight && producer != (block.PublicKey{}) {
		isNewLeader = producer != c.leader
		c.sealedHeight = tip.Height
		c.leader = producer
	}

	// A new leader gets its own block at each height that the former one has used.
	delete(c.used, tip.Height)
	if isNewLeader {
		maps.DeleteFunc(c.used, func(height uint64, _ bool) bool { return height > tip.Height })
	}

	c.held = slices.DeleteFunc(c.held, func(x heldBlock) bool {
		isDecided := x.height == tip.Height
		isFormerLeaders := isNewLeader && x.height > tip.Height && x.admission == message.Public && !c.isWanted(x.id)
		if !isDecided && !isFormerLeaders {
			return false
		}

		if x.id != tip.ID { // the final block stays in progress, and only leaves the list of unsealed ones
			c.emit(Evict{x.id})
		}
		return true
	})
}
