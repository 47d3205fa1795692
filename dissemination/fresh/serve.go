package fresh

import (
	"slices"
	"time"

	"grapevine/block"
	"grapevine/dissemination/effect"
	"grapevine/dissemination/message"
	"grapevine/internal/dissemination/tuning"
	"grapevine/p2p/wire"
)

// pendingRequest is a neighbour's request that this peer cannot answer yet.
type pendingRequest struct {
	peer      wire.PeerID
	requestID uint32
	indexes   []uint32
	deadline  time.Time // when to refuse the request
}

// OnFetch handles a request for transactions, or, without indexes, for the full transaction IDs.
func (e *Engine) OnFetch(now time.Time, from wire.PeerID, m *message.Fetch) {
	b := e.blocks[m.Block]
	switch {
	case b == nil || e.byID[from] == nil:
		e.refuse(from, m.RequestID, m.Block)
	case b.canServe(m.Indexes):
		e.serve(b, from, m.RequestID, m.Indexes)
	default:
		e.refusePending(b, func(waiting pendingRequest) bool { return waiting.peer == from }) // the neighbour's last request has timed out
		// The request waits for half of the requester's time-out, so that a refusal arrives before the time-out.
		wait := min(m.Wait, tuning.MaxTimeoutGrowth*e.cfg.FetchTimeout) / 2
		b.pending = append(b.pending, pendingRequest{peer: from, requestID: m.RequestID, indexes: m.Indexes, deadline: now.Add(wait)})
	}
}

// canServe reports whether this peer can answer a request for the transactions at the indexes, or, without indexes,
// for the full transaction IDs. Transactions can be served before the body is complete: the requester checks each
// transaction against the short ID at its index, as this peer has done.
func (b *entry) canServe(indexes []uint32) bool {
	if b.complete() {
		return true
	}
	if len(indexes) == 0 || b.stage == FetchingIDs { // b.txSet is invalid in this stage
		return false
	}
	isMissing := func(i uint32) bool { return int(i) >= b.count || !b.contains(i) }
	return !slices.ContainsFunc(indexes, isMissing)
}

func (e *Engine) serve(b *entry, to wire.PeerID, requestID uint32, indexes []uint32) {
	e.stats.Served++
	if l := e.listing; b == l.last {
		bytes := 0
		for _, i := range indexes {
			if int(i) < len(l.txs) {
				bytes += l.txs[i].Size
			}
		}
		e.noteMiss(to, bytes)
	}
	e.effects.Add(effect.Serve{To: to, Block: b.block.ID, RequestID: requestID, Indexes: indexes, Stored: b.stage == Durable})
}

// ServedFromLedger counts a request that the driver has answered itself. Such requests show Plan that pools lacked transactions.
func (e *Engine) ServedFromLedger() { e.stats.Served++ }

func (e *Engine) refuse(to wire.PeerID, requestID uint32, id block.ID) {
	e.stats.Refused++
	e.effects.Send(to, message.Refusal(requestID, id))
}

// servePending answers the pending requests that can be answered now.
func (e *Engine) servePending(b *entry) {
	b.pending = slices.DeleteFunc(b.pending, func(waiting pendingRequest) bool {
		if !b.canServe(waiting.indexes) {
			return false
		}
		e.serve(b, waiting.peer, waiting.requestID, waiting.indexes)
		return true
	})
}

// refusePending refuses the pending requests that match.
func (e *Engine) refusePending(b *entry, match func(pendingRequest) bool) {
	b.pending = slices.DeleteFunc(b.pending, func(waiting pendingRequest) bool {
		if match(waiting) {
			e.refuse(waiting.peer, waiting.requestID, b.block.ID)
		}
		return match(waiting)
	})
}
