package spread

// A peer that pulls, or returns to a busy network, learns of several blocks at once. If it repaired all of them together, the answers
// would queue for seconds, time out, and be requested again from each other neighbour. So it repairs them in order.

// repairWindow is how many bytes may be missing below a block that is repaired: a sixth of a second at 50 Mbit/s.
const repairWindow = 1 << 20

// awaitsLowerBlocks reports whether the repair of a block waits for that of lower ones. One of several orderers delays only its own blocks.
func (q *requester) awaitsLowerBlocks(b *entry) bool {
	missingBytes := 0
	for _, lower := range q.timed {
		isBetween := q.tip < lower.block.Height && lower.block.Height < b.block.Height
		if isBetween && !lower.body.complete && lower.block.Signer == b.block.Signer {
			missingBytes += lower.body.missingBytes()
		}
	}
	return missingBytes > repairWindow
}

// missingBytes returns the size of the symbols that are needed to rebuild a part.
func (c *codedPart) missingBytes() int {
	g := c.geometry
	return max(g.Data-c.symbols, 0) * g.LeafBytes() / g.Leaf
}
