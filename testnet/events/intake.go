package events

import (
	"time"

	"grapevine/block"
	"grapevine/dissemination/deadline"
	"grapevine/internal/dissemination/txpace"
)

// intake is the admission control for a peer's clients, with a node's throttle. Where a node would refuse a request as busy, the request waits
// here, as if the client repeated it.
type intake struct {
	g        *grapevine
	throttle *txpace.Throttle
	waiting  [][]*block.Tx // requests, in order of arrival
	checkAt  time.Time     // when the first one is checked next; zero: none waits
	accepted int           // transactions since the peer's start
}

// add queues a request.
func (in *intake) add(now time.Time, list []*block.Tx) {
	in.waiting, in.checkAt = append(in.waiting, list), now
	if in.throttle.OnSubmission(now) {
		in.g.core.Poll(now)
		in.throttle.Behind(now, in.g.core.Lag(now))
	}
}

// admit adds the requests to the pool that fit into the throttle's window, and returns their transactions.
func (in *intake) admit(w *world) (admitted []*block.Tx) {
	if in.checkAt.IsZero() || !deadline.Due(in.checkAt, w.time()) {
		return nil
	}
	p, size := in.g.peer, int(w.plan.Load.TxSize)
	for len(in.waiting) > 0 && in.throttle.Fits(w.time(), len(in.waiting[0])*size, p.pool.own*size) {
		in.accepted += w.addTxs(p, in.waiting[0], true)
		admitted, in.waiting = append(admitted, in.waiting[0]...), in.waiting[1:]
	}
	if in.checkAt = (time.Time{}); len(in.waiting) > 0 {
		in.checkAt = w.time().Add(txpace.CheckInterval)
	}
	w.users.acknowledge(admitted)
	return admitted
}

// committed adjusts the throttle after a block has removed a number of transactions from the pool, which have waited there for a total time.
func (in *intake) committed(w *world, b *simBlock, count int, waited time.Duration) {
	if len(in.waiting) > 0 {
		in.checkAt = w.time()
	}
	made, total := w.timeAt(b.at), uint64(max(in.accepted-in.g.peer.pool.own, 0)*b.txSize)
	in.throttle.OnBlock(w.time(), txpace.Block{Time: made, CreatedAt: made, Bytes: b.bytes, Pooled: uint64(count), Waited: waited, OwnTotal: total})
}
