package protocol

import (
	"time"

	"grapevine/dissemination/arrival"
	"grapevine/dissemination/message"
	"grapevine/p2p/wire"
)

// RangeBlock handles a whole block from the answer to a GetRange, which is valid by itself. It reports whether the
// driver has to keep the block.
func (p *Peer) RangeBlock(now time.Time, from wire.PeerID, requestID uint32, b message.Block) bool {
	p.fresh.CatchupBlock(b, p.commits.occupied(b.Height))
	if !p.catchup.OnBlock(now, from, requestID, b.Height, b.BodyBytes) {
		return false
	}
	p.enqueue(candidate{block: b, via: arrival.CatchUp, from: from, completedAt: now})
	return true
}

// RangeFailed ends a GetRange that was not sent, or whose answer was invalid.
func (p *Peer) RangeFailed(now time.Time, from wire.PeerID, requestID uint32) {
	p.catchup.RequestFailed(now, from, requestID)
}

// RangeUnsettled handles a block from the answer to a GetRange that cannot be checked before missing blocks below it.
func (p *Peer) RangeUnsettled(from wire.PeerID, requestID uint32, height uint64) {
	p.catchup.OnUnsettled(from, requestID, height)
}
