package dissemination

import (
	"context"
	"errors"
	"fmt"
	"time"

	"grapevine/block"
	"grapevine/block/sig"
	"grapevine/dissemination/message"
	"grapevine/internal/dissemination/txroute"
	"grapevine/internal/dissemination/txslice"
	"grapevine/p2p"
	"grapevine/p2p/wire"
)

// onManifest verifies the signature of a manifest that has one, and passes it to the core.
func (d *Driver) onManifest(from wire.PeerID, m *message.Manifest) error {
	if m.Origin != "" {
		rules := d.cfg.Ledger.State().Rules()
		key, err := p2p.KeyFromPeerID(m.Origin)
		isCanonical := err == nil && p2p.PeerIDFromKey(key) == m.Origin
		if !isCanonical || !sig.Verify(key, block.DomainManifest, rules.Network, m.SignedBytes(), m.Signature) {
			return errors.New("a manifest that its origin has not signed")
		}
		if !rules.Admits(key) {
			return nil // the neighbour may be at another height
		}
	}

	d.peers.awaitAdded(from)
	d.inflow.onSliceMessage(from, m)
	return nil
}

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

	// A hub could invent origins, so what it carries has no share of the pool of its own.
	f.queue(&receivedTxs{from: b.From, txs: txs, sliced: &b, isSecondHand: b.From != b.Origin})
}

// sliceWait returns how long a new block waits for sliced transactions.
func (f *inflow) sliceWait(time.Time) (wait time.Duration) {
	f.publisher.with(func(c *txroute.Core, now time.Time) { wait = c.BlockWait(now) })
	return wait
}
