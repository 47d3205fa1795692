package protocol

import (
	"time"

	"grapevine/dissemination/arrival"
	"grapevine/dissemination/fresh"
	"grapevine/dissemination/message"
	"grapevine/dissemination/spread"
)

// Propose adds a block that this peer has produced and checked. Txs describes each transaction of the block. If the
// chain or the commit queue already has a block at this height, Propose returns false.
func (p *Peer) Propose(now time.Time, b message.Block, txs []fresh.ProposedTx) bool {
	if p.commits.occupied(b.Height) {
		return false
	}
	p.send(now, b, txs, p.spread.Proposed)
	p.completed(candidate{block: b, via: arrival.Own, completedAt: now})
	return true
}

// send announces a block of this peer to all neighbours. If it travels as shards, queueShards is called.
func (p *Peer) send(now time.Time, b message.Block, txs []fresh.ProposedTx, queueShards func(time.Time, message.Block, spread.Unpooled) int) {
	sending := fresh.Sending{NoShards: !p.fresh.Plan(now, b, txs)}
	if !sending.NoShards {
		p.spread.Forget(b.ID) // a neighbour may have announced the block
		sending.PlannedShards = queueShards(now, b, unpooledAtPeers(now, b, txs))
		sending.Idle, sending.IdleWait = p.spread.IdleNeighbours(b.ID)
	}
	p.fresh.Proposed(now, b, txs, sending)
}

// unpooledAtPeers estimates how much of a block of this peer is missing in the pools of other peers.
func unpooledAtPeers(now time.Time, b message.Block, txs []fresh.ProposedTx) (l spread.Unpooled) {
	for _, t := range txs {
		if t.LikelyUnknown(now) {
			l.Symbols += (t.Size + b.BodyCode.Symbol - 1) / b.BodyCode.Symbol // rounded up
			continue
		}
		l.OtherTxs++
		if t.Sliced {
			l.SlicedTxs++
		}
	}
	return l
}
