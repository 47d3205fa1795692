package events

import (
	"fmt"
	"math"

	"grapevine/block"
	"grapevine/dissemination/message"
	"grapevine/p2p/wire"
)

// maxJoined bounds the cache of decoded batches.
const maxJoined = 1024

// joinSlices queues the batches that the router has completed.
func (t *txDriver) joinSlices(w *world) {
	for {
		batch, isReady := t.router.NextBatch()
		if !isReady {
			return
		}

		pushed := pushedTxs{from: w.peer(batch.From), Txs: batch.Txs}
		if batch.Txs == nil {
			pushed.Txs = &message.Txs{Txs: w.users.join(batch.Slices), Pushed: true}
			pushed.sliced = &batch
		}
		t.pushed = append(t.pushed, pushed)
		t.router.ReleaseBatch(batch)
	}
}

// join returns the transactions of a sliced batch. All peers share its bytes, so only the first one decodes them.
func (u *users) join(data [][]byte) []*block.Tx {
	key := &data[0][0]
	if txs, ok := u.joined[key]; ok {
		return txs
	}

	txs, err := message.Decoder{Limits: block.Limits{MaxTxBytes: math.MaxInt}}.JoinSlices(data)
	if err != nil {
		panic(fmt.Sprintf("events: the core has joined the wrong slices: %v", err))
	}
	for i, t := range txs {
		txs[i] = u.txs[t.Nonce].Tx
	}

	if u.joined == nil || len(u.joined) >= maxJoined {
		u.joined = map[*byte][]*block.Tx{}
	}
	u.joined[key] = txs
	return txs
}

// queuedTxs returns how many bytes wait for the lane of transactions to a neighbour.
func (p *peer) queuedTxs(to *peer) int {
	f := p.flow(to.number)
	if f == nil || f.lane(wire.Txs) == nil {
		return 0
	}
	return int(f.lane(wire.Txs).unsent)
}
