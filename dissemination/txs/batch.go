package txs

import (
	"cmp"
	"math"
	"slices"
	"time"

	"grapevine/block"
)

const (
	// BatchBytes is the size at which a batch is full. It is less than a frame, and large enough that a hundred
	// transactions share the cost of a message.
	BatchBytes = 32 << 10
	// BatchEvery is the longest pause after a batch, and the pause after a batch that all members relay. Batches save processor
	// time, and a longer pause would save little more.
	BatchEvery = 50 * time.Millisecond
	// The pause after a single transaction is pausePerReceiver for each message that it took, and at least minBatchPause. That is
	// several times the processor time of the messages, and less than a client needs to see its transaction committed.
	pausePerReceiver = 500 * time.Microsecond
	minBatchPause    = 2 * time.Millisecond
	// The pause between two groups of received transactions is between these bounds.
	minGroupPause = 1500 * time.Microsecond
	maxGroupPause = 25 * time.Millisecond
)

// BatchPause returns how long to gather transactions after a batch of n has been sent to a number of receivers. The pause grows
// with the square root of n. So under a steady load it is proportional to the rate, and a burst delays the next batch only a little.
//
// The pause saves CPU time if each transaction arrives in its own request:
//
//	lab bench --throughput --orderers 4 --shape single --rate 5000
func BatchPause(n, receivers int) time.Duration {
	return scalePause(max(time.Duration(receivers)*pausePerReceiver, minBatchPause), n, BatchEvery)
}

// GroupPause returns how long to gather received transactions after the signatures of a group of n have been verified together.
// It grows as BatchPause does, and reaches its maximum at about 10,000 transactions a second.
//
// The pause saves CPU time. On a busy machine, transactions then reach the pool before their block, and do not travel twice.
func GroupPause(n int) time.Duration { return scalePause(minGroupPause, n, maxGroupPause) }

func scalePause(single time.Duration, n int, limit time.Duration) time.Duration {
	return min(time.Duration(float64(single)*math.Sqrt(float64(n))), limit)
}

// Batcher groups transactions into batches and decides when a batch is sent. The first transaction after a pause is
// sent at once. Later transactions wait until the pause has ended or BatchBytes are queued. The Batcher is sans-IO.
type Batcher struct {
	queue      []*block.Tx
	bytes      int // size of the queued transactions
	lastSentAt time.Time
	pause      time.Duration // after the last batch; zero: there was none
}

// Add queues transactions.
func (b *Batcher) Add(txs ...*block.Tx) {
	b.queue = append(b.queue, txs...)
	for _, t := range txs {
		b.bytes += t.Size()
	}
}

// Deadline returns when the next batch is due; zero means never.
func (b *Batcher) Deadline() time.Time {
	switch {
	case len(b.queue) == 0:
		return time.Time{}
	case b.bytes >= BatchBytes:
		return time.Unix(0, 0) // a time in the past, but not the zero time, which means never
	}
	return b.lastSentAt.Add(cmp.Or(b.pause, BatchEvery))
}

// Peek returns the next batch if one is due. The batch has at most BatchBytes, unless it is a single larger
// transaction. Its transactions stay queued until Sent is called.
func (b *Batcher) Peek(now time.Time) []*block.Tx {
	if len(b.queue) == 0 || b.Deadline().After(now) {
		return nil
	}
	return FirstBatch(b.queue, BatchBytes)
}

// Sent removes the first n transactions from the queue after the driver has sent them, and begins a pause of BatchEvery.
func (b *Batcher) Sent(now time.Time, n int) { b.remove(now, n, BatchEvery) }

// SentTo is like Sent for a batch that only its receivers handle. The pause is BatchPause.
func (b *Batcher) SentTo(now time.Time, n, receivers int) { b.remove(now, n, BatchPause(n, receivers)) }

// Bytes returns the size of the queued transactions.
func (b *Batcher) Bytes() int { return b.bytes }

// Drop removes the transactions of a block from the queue, since they need not be sent any more.
func (b *Batcher) Drop(committed []*block.Tx) {
	isCommitted := make(map[block.ID]bool, len(committed))
	for _, t := range committed {
		isCommitted[t.ID()] = true
	}

	b.queue = slices.DeleteFunc(b.queue, func(t *block.Tx) bool { return isCommitted[t.ID()] })
	b.bytes = 0
	for _, t := range b.queue {
		b.bytes += t.Size()
	}
}

func (b *Batcher) remove(now time.Time, n int, pause time.Duration) {
	for _, t := range b.queue[:n] {
		b.bytes -= t.Size()
	}
	b.queue, b.lastSentAt, b.pause = b.queue[n:], now, pause
}

// FirstBatch returns as many transactions from the start of a list as have at most maxBytes, or a single larger one. The result is
// a copy: an effect owns its slices, since the driver carries it out while the core continues.
func FirstBatch(list []*block.Tx, maxBytes int) []*block.Tx {
	for i, t := range list {
		if maxBytes -= t.Size(); maxBytes < 0 && i > 0 {
			return slices.Clone(list[:i])
		}
	}
	return slices.Clone(list)
}

// Split divides transactions into batches, as FirstBatch does.
func Split(list []*block.Tx, maxBytes int) (out [][]*block.Tx) {
	for ; len(list) > 0; list = list[len(out[len(out)-1]):] {
		out = append(out, FirstBatch(list, maxBytes))
	}
	return out
}
