package fresh

import (
	"time"

	"grapevine/block"
	"grapevine/dissemination/effect"
	"grapevine/dissemination/message"
	"grapevine/p2p/wire"
)

// Two transactions can have the same short ID, by chance or because a producer has constructed the collision. The full
// transaction IDs then show which transaction belongs at which index. The header commits to the full IDs.

// BodyMismatched makes the engine fetch the full transaction IDs, because the body assembled by short IDs does not
// match the header, or exceeds its size.
func (e *Engine) BodyMismatched(now time.Time, id block.ID) {
	b := e.blocks[id]
	if b == nil || (b.stage != Verifying && b.stage != Gathering) {
		return
	}
	e.stats.Mismatches++
	b.setStage(FetchingIDs)
	b.request, b.lateRequests, b.fullIDs = nil, nil, nil
	b.awaitsPool = false // the request for the IDs clears retryAt, which would have ended the wait
	e.fetcher.proceed(now, b)
}

// onFullIDs handles a part of a block's full transaction IDs, even if this peer has not requested them. The answer to
// a later request replaces an incomplete answer.
func (f *fetcher) onFullIDs(now time.Time, b *entry, from wire.PeerID, m *message.FetchReply) {
	if b.complete() || len(b.fullIDs) == b.block.Txs {
		return
	}
	if m.FirstID == 0 && m.RequestID > b.fullIDsRequest {
		b.fullIDs, b.fullIDsRequest = nil, m.RequestID
	}
	isNext := m.RequestID == b.fullIDsRequest && m.FirstID == len(b.fullIDs)
	if !isNext || len(b.fullIDs)+len(m.IDs) > b.block.Txs {
		return
	}
	b.fullIDs = append(b.fullIDs, m.IDs...)
	f.extendRequest(now, b, m.RequestID, len(m.IDs)*len(block.ID{}))
	if len(b.fullIDs) == b.block.Txs {
		f.effects.Add(effect.VerifyFullIDs{Block: m.Block, RequestID: m.RequestID, From: from, IDs: b.fullIDs})
	}
}

// FullIDsForged discards the full IDs that a neighbour has sent, because they do not match the header.
func (e *Engine) FullIDsForged(now time.Time, from wire.PeerID, requestID uint32, id block.ID) {
	if b := e.blocks[id]; b != nil {
		b.fullIDs = nil
		e.fetcher.requestRefused(now, b, from, requestID)
	}
}

// FullIDsVerified records that the full IDs match the header. PoolSize returns which of these transactions this peer
// has, from the pool or from earlier answers.
func (e *Engine) FullIDsVerified(now time.Time, id block.ID, poolSize PoolSize) {
	b := e.blocks[id]
	if b == nil || (b.stage != Gathering && b.stage != FetchingIDs) {
		return
	}
	b.setStage(Gathering)
	b.request, b.lateRequests = nil, nil
	b.txSet = fromPool(b.count, poolSize)
	b.facts.Missing += b.missingCount
	b.prefill = prefill{} // another transaction may belong at some of these indexes
	b.retrySources()
	e.fetcher.proceed(now, b)
}
