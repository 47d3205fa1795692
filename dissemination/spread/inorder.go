package spread

// A peer that returns to a busy network lacks many blocks at once. If it repaired all of them together, the answers would
// queue for seconds, time out, and be requested again from each other neighbour. So it repairs them in order.

// repairWindow is how many bytes may be missing below a block that is repaired: a sixth of a second at 50 Mbit/s.
const repairWindow = 1 << 20

// SetCatchUp sets the function that reports whether catch-up brings the block at a height, which is then not repaired.
func (s *Spreader) SetCatchUp(brings func(height uint64) bool) {
	s.requester.catchUpBrings = brings
}

// hasTurn reports whether a block may be repaired now. One of several orderers delays only its own blocks.
func (q *requester) hasTurn(b *entry) bool {
	if q.catchUpBrings != nil && q.catchUpBrings(b.block.Height) {
		return false
	}

	missingBytes := 0
	for _, lower := range q.timed {
		isBetween := q.tip < lower.block.Height && lower.block.Height < b.block.Height
		if isBetween && !lower.body.complete && lower.block.Signer == b.block.Signer {
			missingBytes += lower.body.missingBytes()
		}
	}
	return missingBytes <= repairWindow
}

// missingBytes returns the size of the symbols that are needed to rebuild a part.
func (c *codedPart) missingBytes() int {
	g := c.geometry
	return max(g.Data-c.symbols, 0) * g.LeafBytes() / g.Leaf
}
