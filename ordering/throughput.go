package ordering

import (
	"sync"
	"time"

	"grapevine/block"
	"grapevine/internal/ordering/cutting"
)

// Throughput says what limits an orderer's blocks.
type Throughput struct {
	// BlockLimit is the largest body that the next block may have. It is zero unless this orderer makes the blocks.
	BlockLimit int
	// Bottleneck is what has kept transactions waiting in the last seconds, or empty. docs/reference.md lists the values.
	Bottleneck string
}

// Throughput returns what limits the blocks. It is safe to call Throughput during Run.
func (r *Replica) Throughput() Throughput { return r.drafter.gauge.read(time.Now()) }

// Throughput returns what limits the blocks. It is safe to call Throughput during Run.
func (s *Solo) Throughput() Throughput { return s.drafter.gauge.read(time.Now()) }

// throughputGauge publishes a Throughput to other goroutines.
type throughputGauge struct {
	mu     sync.Mutex
	last   Throughput // guarded by mu
	seenAt time.Time  // guarded by mu; of last.Bottleneck
}

func (g *throughputGauge) read(now time.Time) Throughput {
	g.mu.Lock()
	defer g.mu.Unlock()
	if now.Sub(g.seenAt) >= cutting.BottleneckLasts {
		g.last.Bottleneck = ""
	}
	return g.last
}

func (g *throughputGauge) noteBottleneck(now time.Time, bottleneck string) {
	if bottleneck == cutting.NoBottleneck {
		return
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	g.last.Bottleneck = bottleneck
	g.seenAt = now
}

// publishLimit publishes the limit on the next block.
func (d *drafter) publishLimit(leads bool) {
	limit := 0
	if leads {
		limit = d.limited().PreferredBytes
	}

	d.gauge.mu.Lock()
	defer d.gauge.mu.Unlock()
	d.gauge.last.BlockLimit = limit
}

// bottleneck returns what has limited a new block, before the schedule has recorded it.
func (d *drafter) bottleneck(b *block.Block, pending cutting.Size, lacksGas bool) string {
	if d.peersLag() {
		return cutting.LaggingPeers
	}

	cfg := d.limited()
	bounds := cutting.Bounds{
		Limit:   cutting.Size{Txs: cfg.MaxTxs, Bytes: cfg.PreferredBytes},
		Largest: d.largest(),
		Network: cutting.Size{Txs: d.rules.Limits.MaxBlockTxs, Bytes: d.rules.Limits.MaxBodyBytes},
		InTime:  d.maxBytes,
	}
	bottleneck := bounds.Bottleneck(cutting.Size{Txs: len(b.Txs), Bytes: int(b.BodySize)}, pending)
	if bottleneck == cutting.NoBottleneck && lacksGas {
		return cutting.NetworkMaximum
	}
	return bottleneck
}
