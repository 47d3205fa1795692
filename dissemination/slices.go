package dissemination

import (
	"context"
	"fmt"
	"time"

	"grapevine/dissemination/message"
	"grapevine/internal/dissemination/txroute"
	"grapevine/internal/dissemination/txslice"
	"grapevine/p2p/wire"
)

// onSliceMessage passes a message about slices to the core.
func (f *inflow) onSliceMessage(from wire.PeerID, m message.Message) {
	if r, ok := m.(*message.Relaying); ok && f.host != nil {
		f.host.SetPaused(from, r.Behind)
	}

	f.publisher.with(func(c *txroute.Core, now time.Time) {
		c.OnSliceMessage(now, from, m)
		if _, isReady := c.NextBatch(); isReady {
			signal(f.batchIsReady)
		}
	})
}

// joinSlices queues the batches that the core has completed, until ctx ends. It has a goroutine of its own, so that a
// full queue does not block the lane of the relay that happens to complete another peer's batch.
func (f *inflow) joinSlices(ctx context.Context) error {
	for ctx.Err() == nil {
		var batch txslice.Batch
		var isReady bool
		f.publisher.with(func(c *txroute.Core, _ time.Time) { batch, isReady = c.NextBatch() })

		if isReady {
			f.queueBatch(batch)
			f.publisher.with(func(c *txroute.Core, _ time.Time) { c.ReleaseBatch(batch) })
			continue
		}

		select {
		case <-f.batchIsReady:
		case <-ctx.Done():
		}
	}
	return nil
}

// queueBatch queues a batch as if its origin had pushed it. The origin answers for it, since it matches the manifest.
func (f *inflow) queueBatch(b txslice.Batch) {
	if b.Txs != nil { // it is not sliced, and has only waited for the sliced batches before it
		f.queue(pushedBy(b.Origin, b.Txs))
		return
	}

	txs, err := message.Decoder{Limits: f.limits()}.JoinSlices(b.Slices)
	if err != nil {
		f.charge(b.Origin, fmt.Errorf("a sliced batch: %w", err))
		return
	}
	f.queue(&receivedTxs{from: b.Origin, txs: txs, sliced: &b})
}

// sliceWait returns how long a new block waits for sliced transactions.
func (f *inflow) sliceWait(time.Time) (wait time.Duration) {
	f.publisher.with(func(c *txroute.Core, now time.Time) { wait = c.BlockWait(now) })
	return wait
}
