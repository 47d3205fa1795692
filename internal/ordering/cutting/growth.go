package cutting

// Size is the size of a block's body, or a limit on it.
type Size struct {
	Txs, Bytes int
}

// Growth lets blocks grow with the backlog, since round trips and syncs limit the number of blocks in a second. A block
// may be twice as large as the last one, so that a burst cannot cause a block far beyond what the network has just
// carried. The zero value is ready for use.
type Growth struct {
	last Size // of the last block, or three quarters of the value before it, if that is more
}

// Limit returns the limit on the next block. It is at least full, the size at which a block is cut at once, and at
// most largest.
func (g *Growth) Limit(full, largest Size) Size {
	return Size{
		Txs:   min(max(2*g.last.Txs, full.Txs), largest.Txs),
		Bytes: min(max(2*g.last.Bytes, full.Bytes), largest.Bytes),
	}
}

// Cut records that this orderer has made a block. A single small one, in a gap of the load, does not undo the growth.
func (g *Growth) Cut(block Size) {
	g.last = Size{Txs: max(block.Txs, g.last.Txs*3/4), Bytes: max(block.Bytes, g.last.Bytes*3/4)}
}
