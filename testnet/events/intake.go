package events

import (
	"time"

	"grapevine/block"
	"grapevine/dissemination/txs"
)

// The intervals of a node's admission control.
const (
	admissionInterval = 25 * time.Millisecond  // at which a waiting request is checked again
	lagPollInterval   = 500 * time.Millisecond // at which a peer with clients asks its neighbours for their heights
	minOutage         = 10 * time.Second       // between two blocks, which does not count as queueing
)

// intake is the admission control for a peer's clients, with a node's throttle. Where a node would refuse a request as busy, the request waits
// here, as if the client repeated it.
type intake struct {
	g         *grapevine
	throttle  *txs.Throttle
	waiting   [][]*block.Tx // requests, in order of arrival
	checkAt   time.Time     // when the first one is checked next; zero: none waits
	polledAt  time.Time
	accepted  int       // transactions since the peer's start
	lastBlock time.Time // time of the last block
	resumedAt time.Time // time of the first block after the last outage
}

// add queues a request.
func (in *intake) add(now time.Time, list []*block.Tx) {
	in.waiting, in.checkAt = append(in.waiting, list), now
	if now.Sub(in.polledAt) >= lagPollInterval {
		in.polledAt = now
		in.g.core.Poll(now)
		in.throttle.Behind(now, in.g.core.Lag(now))
	}
}

// admit adds the requests to the pool that fit into the throttle's window, and returns their transactions.
func (in *intake) admit(w *world) (admitted []*block.Tx) {
	if in.checkAt.IsZero() || !isDue(in.checkAt, w.time()) {
		return nil
	}
	p, size := in.g.peer, int(w.plan.Load.TxSize)
	for len(in.waiting) > 0 && in.throttle.Fits(w.time(), len(in.waiting[0])*size, p.pool.own*size) {
		in.accepted += w.addTxs(p, in.waiting[0], true)
		admitted, in.waiting = append(admitted, in.waiting[0]...), in.waiting[1:]
	}
	if in.checkAt = (time.Time{}); len(in.waiting) > 0 {
		in.checkAt = w.time().Add(admissionInterval)
	}
	w.users.acknowledge(admitted)
	return admitted
}

// committed adjusts the throttle after a block has removed a number of transactions from the pool, which were there for a mean time.
func (in *intake) committed(w *world, b *simBlock, count int, waited time.Duration) {
	now, made := w.time(), w.timeAt(b.at)
	interval := made.Sub(in.lastBlock)
	if in.lastBlock = made; interval > minOutage {
		in.resumedAt, interval = made, 0
	}
	if len(in.waiting) > 0 {
		in.checkAt = now
	}
	if count == 0 {
		return
	}
	total := uint64(max(in.accepted-in.g.peer.pool.own, 0) * b.txSize)
	in.throttle.ShareOf(now, total, b.txs*b.txSize)
	in.throttle.Committed(now, total, waited)
	base := interval + now.Sub(made)
	in.throttle.Queued(now, min(waited-base, made.Sub(in.resumedAt)), base)
}
