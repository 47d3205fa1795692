package dissemination

import (
	"errors"
	"slices"
	"time"

	"grapevine/block"
	"grapevine/dissemination/message"
	"grapevine/dissemination/txs"
	"grapevine/ledger"
	"grapevine/p2p/wire"
)

// onFetch answers a Fetch, or passes it to the core if the ledger does not have the block.
func (sv *server) onFetch(from wire.PeerID, m *message.Fetch) {
	if _, err := sv.cfg.Ledger.HeightOf(m.Block); errors.Is(err, ledger.ErrNotFound) {
		sv.toCore(from, m)
		return
	}
	sv.serveFetch(from, m, true)
	sv.post(func(l *loop, _ time.Time) { l.core.ServedFromLedger() })
}

// serveFetch queues the answer to a Fetch. An incomplete answer ends with a refusal, so that the requester need not wait for a time-out.
func (sv *server) serveFetch(to wire.PeerID, m *message.Fetch, isStored bool) {
	refusal := message.Refusal(m.RequestID, m.Block)
	send := func(q *answerQueue) {
		if !q.sendFetched(m, isStored) {
			q.put(refusal)
		}
	}
	if !sv.queueAnswer(to, wire.Bodies, requestBytes+4*len(m.Indexes), send) {
		sv.send(to, refusal)
	}
}

// sendFetched sends the requested transactions, or the full IDs if the request names no indexes, and reports whether it has sent all. It looks
// the block up after each wait, since slow readers could otherwise keep a block each in memory.
func (q *answerQueue) sendFetched(m *message.Fetch, isStored bool) bool {
	if len(m.Indexes) == 0 {
		ids := idsOf(q.txsOf(m, isStored))
		for reply := range message.IDReplies(m.RequestID, m.Block, ids) {
			if !q.put(reply) {
				return false
			}
		}
		return len(ids) > 0
	}
	for left := m.Indexes; q.awaitRoom(); {
		all := q.txsOf(m, isStored)
		if int(left[len(left)-1]) >= len(all) { // the block is gone, or the request is not an honest one
			return false
		}
		list := make([]*block.Tx, len(left))
		for i, at := range left {
			list[i] = all[at]
		}
		for _, batch := range txs.Split(list, message.PayloadBytes) {
			sent := q.isCurrent() && q.send(q.to, &message.FetchReply{RequestID: m.RequestID, Block: m.Block, Indexes: left[:len(batch)], Txs: batch})
			if left = left[len(batch):]; !sent || len(left) == 0 {
				return sent
			}
			if !q.laneHasRoom(q.to, q.lane) {
				break
			}
		}
	}
	return false
}

// txsOf returns the transactions of the requested block, or nil. Those that are not requested may be missing.
func (q *answerQueue) txsOf(m *message.Fetch, isStored bool) (list []*block.Tx) {
	if !isStored {
		q.inLoop(func(l *loop, _ time.Time) {
			if b := l.blocks.get(m.Block); b != nil && b.mayServe(m.Indexes) && (len(m.Indexes) > 0 || !slices.Contains(b.txs, nil)) {
				list = slices.Clone(b.txs)
			}
		})
	}
	if list != nil {
		return list
	}
	height, err := q.cfg.Ledger.HeightOf(m.Block)
	b := q.cfg.Ledger.Recent(height)
	if err == nil && b == nil {
		q.diskReadLimit.wait(q.to, diskReadInterval)
		b, err = q.cfg.Ledger.Block(height)
	}
	if err == nil {
		return b.Txs
	}
	if !errors.Is(err, ledger.ErrNotFound) && !errors.Is(err, ledger.ErrClosed) { // the index keeps the IDs of pruned blocks for a while
		q.log.Error("reading a block to serve it", "height", height, "id", m.Block, "err", err)
	}
	return nil
}
