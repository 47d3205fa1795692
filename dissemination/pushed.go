package dissemination

import (
	"context"
	"time"

	"grapevine/dissemination/txs"
)

const (
	// fullGroup is the number of transactions at which a group is full. Larger groups hardly lower the cost of a signature.
	fullGroup = 1000
	// pausePerTx and bulkPause make groups nearly full under a heavy load.
	pausePerTx = 200 * time.Microsecond
	bulkPause  = 100 * time.Millisecond
	// maxQueuedPushes is the number of places in the queue. A message takes one for each txs.BatchBytes, so the queue holds 2 MiB, besides
	// one message for each neighbour that waits. A group is full at that size too.
	maxQueuedPushes = 64
)

// pushedTxs collects the transactions that neighbours push, and adds them to the pool in groups. The first message after a pause
// is a group by itself, and is added at once. The pause grows with the load: see pauseAfter.
type pushedTxs struct {
	queue   chan *receivedTxs  // nil fills a further place of a large message
	flushes chan chan struct{} // requests for the current group; each channel is closed when the pool has the group
	done    <-chan struct{}    // closed when the driver ends
}

func newPushedTxs(done <-chan struct{}) *pushedTxs {
	return &pushedTxs{queue: make(chan *receivedTxs, maxQueuedPushes), flushes: make(chan chan struct{}), done: done}
}

// add queues a message, and waits while the queue is full. The neighbours that wait get the free places in turns.
func (p *pushedTxs) add(r *receivedTxs) {
	for left := max(sizeOf(r.txs), 1); left > 0; left, r = left-txs.BatchBytes, nil {
		select {
		case p.queue <- r:
		case <-p.done:
		}
	}
}

// flush ends the pause, and waits until the pool has the group. The driver's loop must not call it.
func (p *pushedTxs) flush() {
	added := make(chan struct{})
	select {
	case p.flushes <- added:
		<-added
	case <-p.done:
	}
}

// next returns the next group. It is due at the given time, when it is full, or after a call of flush, for which the caller has to close
// the returned channel. If ctx ends, the group is nil.
func (p *pushedTxs) next(ctx context.Context, due time.Time) (group []*receivedTxs, flushed chan struct{}) {
	count, bytes := 0, 0
	var timeout <-chan time.Time // nil until the group has a message
	for flushes := p.flushes; ; {
		select {
		case <-ctx.Done():
			return nil, flushed
		case r := <-p.queue:
			if r != nil {
				group, count, bytes = append(group, r), count+len(r.txs), bytes+sizeOf(r.txs)
			}
		case flushed = <-flushes:
			flushes, due = nil, time.Time{}
		case <-timeout:
			return group, flushed
		}
		wait := time.Until(due)
		if count >= fullGroup || bytes >= maxQueuedPushes*txs.BatchBytes || wait <= 0 && len(p.queue) == 0 {
			return group, flushed
		}
		if timeout == nil && wait > 0 {
			timeout = time.After(wait)
		}
	}
}

// pauseAfter returns how long to gather transactions after a group has been added. From some 5,000 transactions a second on, the processors matter more
// than the delay, so that the pause grows to bulkPause. That does not apply to transactions that this peer has to relay.
func pauseAfter(group []*receivedTxs) time.Duration {
	all, bulk := 0, 0
	for _, r := range group {
		if all += len(r.txs); len(r.orderers) == 0 {
			bulk += r.added
		}
	}
	return max(txs.GroupPause(all), min(time.Duration(bulk)*pausePerTx, bulkPause))
}

// run adds pushed transactions to the pool until ctx ends.
func (f *inflow) run(ctx context.Context) error {
	var due time.Time
	var pause time.Duration
	for ctx.Err() == nil {
		group, flushed := f.pushed.next(ctx, due)
		if len(group) > 0 {
			begun := time.Now()
			f.addPushedTxs(group...)
			if flushed == nil {
				pause = 0
			}
			pause = max(pauseAfter(group), pause/2) // a flushed group is smaller than the load would make it
			due = begun.Add(pause)
		}
		if flushed != nil {
			close(flushed)
		}
		for _, r := range group {
			if r.err != nil {
				f.charge(r.answerable(), r.err)
			}
		}
	}
	return nil
}
