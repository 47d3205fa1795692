package protocol

import (
	"maps"
	"time"

	"grapevine/block"
	"grapevine/dissemination/arrival"
	"grapevine/dissemination/fresh"
	"grapevine/dissemination/message"
	"grapevine/p2p/wire"
)

// seals holds what is known about blocks above the tip if several orderers must sign a block. A block is appended when this peer
// has both the block and its seal.
type seals struct {
	needed   bool                   // several orderers must sign a block
	sealed   map[block.ID]uint64    // heights of the sealed blocks that this peer does not have yet
	unsealed map[block.ID]candidate // complete blocks without a seal
}

// setNeeded sets whether the next blocks need seals. If that changes, all blocks are forgotten.
func (s *seals) setNeeded(on bool) {
	if on != s.needed {
		*s = seals{needed: on, sealed: map[block.ID]uint64{}, unsealed: map[block.ID]candidate{}}
	}
}

// clear removes all blocks.
func (s *seals) clear() {
	clear(s.sealed)
	clear(s.unsealed)
}

// forget removes the blocks up to a height.
func (s *seals) forget(height uint64) {
	maps.DeleteFunc(s.sealed, func(_ block.ID, h uint64) bool { return h <= height })
	maps.DeleteFunc(s.unsealed, func(_ block.ID, c candidate) bool { return c.block.Height <= height })
}

// mayBeFinal reports whether an incomplete block is sealed, or needs no seal.
func (s *seals) mayBeFinal(shortID uint64) bool {
	for id := range s.sealed {
		if message.ShortID(id) == shortID {
			return true
		}
	}
	return !s.needed
}

// progressed passes the size of newly received data of a block to catch-up. A proposed block does not count: a faulty orderer could postpone
// catch-up for hours with such blocks.
func (p *Peer) progressed(shortID uint64, bytes int) {
	if p.catchup != nil && bytes > 0 && p.seals.mayBeFinal(shortID) {
		p.catchup.Progressed(bytes)
	}
}

// leastTip returns the height that the chain of an announcement's sender has at least. A faulty one of several orderers can make honest
// peers relay proposed blocks whose parents do not exist.
func (p *Peer) leastTip(m *message.Announce) uint64 {
	switch {
	case p.seals.needed:
		return m.Block.Height - min(m.Block.Height, fresh.MaxUnsealedHeights)
	case m.Complete:
		return m.Block.Height
	}
	return m.Block.Height - 1
}

// believedHeight returns the height that an announcement shows the network to have reached. One of several orderers can sign a header at any height.
func (p *Peer) believedHeight(m *message.Announce) uint64 {
	if p.seals.needed {
		return min(m.Block.Height, p.fresh.Tip().Height+fresh.Window)
	}
	return m.Block.Height
}

// completed handles a valid block. It adds the block to the commit queue as soon as the block is final.
func (p *Peer) completed(c candidate) {
	if _, sealed := p.seals.sealed[c.block.ID]; p.seals.needed && !sealed {
		p.seals.unsealed[c.block.ID] = c
		return
	}
	delete(p.seals.sealed, c.block.ID)
	p.enqueue(c)
}

// Sealed handles a seal that the driver has verified, and whose height a header proves. From is empty if this peer is an orderer, and has made the seal.
func (p *Peer) Sealed(now time.Time, from wire.PeerID, m *message.Seal) {
	_, known := p.seals.sealed[m.Block]
	if !p.seals.needed || known || p.commits.occupied(m.Height) {
		return
	}
	p.fresh.Sealed(now, from, m)
	if c, complete := p.seals.unsealed[m.Block]; complete {
		delete(p.seals.unsealed, m.Block)
		p.enqueue(c)
		return
	}
	p.seals.sealed[m.Block] = m.Height
}

// Recovered adds a valid block that the administrators have sealed, and that this peer has got from one of them.
func (p *Peer) Recovered(b message.Block) { p.enqueue(candidate{b, arrival.CatchUp, ""}) }
