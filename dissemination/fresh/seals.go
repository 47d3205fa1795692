package fresh

import (
	"slices"
	"time"

	"grapevine/block"
	"grapevine/dissemination/message"
	"grapevine/p2p/wire"
)

// If several orderers must sign a block, a signed header only proposes the block. Then there may be several proposed blocks at one
// height, of which one is sealed.
const (
	// MaxUnsealedHeights is how far above the tip proposed blocks are passed on, so that an announcement shows how far its sender's chain
	// goes at least. Orderers propose a block on top of the last sealed one, which this peer may not have yet.
	MaxUnsealedHeights = 4
	// maxQueuedHeights is how far above the tip one proposed block of each orderer is kept. At fifty blocks a second a slow sync puts a
	// peer more than MaxUnsealedHeights behind, and pulls of so few blocks would never close the gap. Catch-up takes over at 24 blocks.
	maxQueuedHeights = 28
	// maxProposals is the maximum number of proposed blocks of one orderer at one height. An honest orderer proposes another
	// one only if it has lost the leadership and won it again.
	maxProposals = 4
	// maxLargeProposals is the number of large proposed blocks beyond which each orderer has room for only one at each of the next
	// MaxUnsealedHeights. Each occupies up to five times the size of its body, and a single orderer has room for fewer.
	maxLargeProposals = Window
	// extraSeals is the number of neighbours to which a peer in a full mesh relays a seal (a guess). Several orderers send
	// the seal to all their neighbours.
	extraSeals = 1
)

// HasRoom reports whether the engine would add a new block.
func (e *Engine) HasRoom(d *message.Block) bool {
	if d.Height <= e.tip.Height {
		return false
	}
	if !e.orderers.NeedSeal {
		return d.Height <= e.tip.Height+Window && e.atHeight(d.Height) == nil
	}
	proposals, large := 0, 0
	for _, b := range e.above {
		if b.block.Height == d.Height && b.block.Signer == d.Signer {
			proposals++
		}
		if !b.isSmall() {
			large++
		}
	}
	if large >= maxLargeProposals && d.BodyBytes > block.CodedAbove {
		return e.mayAnnounce(d.Height) && proposals == 0
	}
	if !e.mayAnnounce(d.Height) {
		return d.Height <= e.tip.Height+maxQueuedHeights && proposals == 0
	}
	return proposals < maxProposals
}

// mayAnnounce reports whether this peer may announce a block at a height.
func (e *Engine) mayAnnounce(height uint64) bool {
	return !e.orderers.NeedSeal || height <= e.tip.Height+MaxUnsealedHeights
}

// offered returns the blocks above the tip in the order in which they answer a pull. If an answer cannot hold all proposed blocks, those at
// one height come in random order: the requester may have no room for the first ones, and would get them again and again.
func (e *Engine) offered() []*entry {
	if !e.orderers.NeedSeal || len(e.above) <= pullSpan {
		return e.above
	}
	list := slices.Clone(e.above)
	e.rng.Shuffle(len(list), func(i, j int) { list[i], list[j] = list[j], list[i] })
	slices.SortStableFunc(list, func(a, b *entry) int { return byHeight(a, b.block.Height) })
	return list
}

// Sealed sends the seal of a block to neighbours. From is the neighbour that has sent the seal to this peer, or empty if this peer is
// an orderer and has made it.
func (e *Engine) Sealed(now time.Time, from wire.PeerID, m *message.Seal) {
	if n := e.peer(from); n != nil {
		n.tip = max(n.tip, m.Height)
	}
	e.heights.note(now, m.Height)
	count := len(e.peers)
	switch {
	case from == "":
	case e.fullMesh():
		count = extraSeals
	default:
		count = e.fanout()
	}
	for _, n := range e.sample(count, func(n *neighbour) bool { return n.id != from }) {
		e.effects.Send(n.id, m)
	}
	e.watchGap(now)
}

// sendSeals sends the seals of accepted blocks to a neighbour whose chain ends at a lower height.
func (e *Engine) sendSeals(to wire.PeerID, tip, upto uint64) {
	for _, b := range e.accepted {
		if b.block.Height > tip && b.block.Height <= upto {
			e.effects.Send(to, &message.Seal{Block: b.block.ID, Height: b.block.Height, Signatures: e.orderers.Threshold})
		}
	}
}

// PullFrom sends a pull to a neighbour.
func (e *Engine) PullFrom(now time.Time, id wire.PeerID) {
	if n := e.peer(id); n != nil {
		e.pullFrom(now, n)
	}
}
