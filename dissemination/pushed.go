package dissemination

import (
	"context"
	"time"

	"grapevine/dissemination/txs"
)

const (
	// fullGroup is the number of transactions at which a group is full. With 100 senders, a signature takes 15 µs in a group of 100
	// transactions, 9 µs in one of 300, and 7.5 µs in one of 1,000 (measured).
	fullGroup = 1000
	// maxQueuedPushes is the maximum number of messages in the queue. They take 2 MiB. While the queue is full, the goroutines that
	// read from peers wait.
	maxQueuedPushes = 64
)

// pushedTxs collects the transactions that neighbours push, and adds them to the pool in groups. The first message after a pause
// is a group by itself, and is added at once. The pause grows with the load: see txs.GroupPause.
type pushedTxs struct {
	queue chan *receivedTxs
	done  <-chan struct{} // closed when the driver ends
}

func newPushedTxs(done <-chan struct{}) *pushedTxs {
	return &pushedTxs{queue: make(chan *receivedTxs, maxQueuedPushes), done: done}
}

// add queues a message, and waits while the queue is full.
func (p *pushedTxs) add(r *receivedTxs) {
	select {
	case p.queue <- r:
	case <-p.done:
	}
}

// next returns the next group. It is due at the given time, or as soon as it is full. If ctx ends, next returns nil.
func (p *pushedTxs) next(ctx context.Context, due time.Time) (group []*receivedTxs) {
	count := 0
	var timeout <-chan time.Time // nil until the group has a message
	for {
		select {
		case <-ctx.Done():
			return nil
		case r := <-p.queue:
			group = append(group, r)
			count += len(r.txs)
		case <-timeout:
			return group
		}
		wait := time.Until(due)
		if count >= fullGroup || wait <= 0 && len(p.queue) == 0 {
			return group
		}
		if timeout == nil {
			timer := time.NewTimer(wait)
			defer timer.Stop()
			timeout = timer.C
		}
	}
}

// pushedLoop adds pushed transactions to the pool until ctx ends.
func (d *Driver) pushedLoop(ctx context.Context) error {
	var due time.Time
	for {
		group := d.pushed.next(ctx, due)
		if group == nil {
			return nil
		}
		count := 0
		for _, r := range group {
			count += len(r.txs)
		}
		due = time.Now().Add(txs.GroupPause(count))
		d.addPushedTxs(group...)
		for _, r := range group {
			if r.err != nil {
				d.charge(r.from, r.err)
			}
		}
	}
}
