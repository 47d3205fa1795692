package dissemination

import (
	"context"
	"log/slog"
	"slices"
	"sync"
	"time"

	"grapevine/block"
	"grapevine/dissemination/message"
	"grapevine/dissemination/txs"
	"grapevine/p2p"
	"grapevine/p2p/wire"
)

// maxQueuedSubmissions is the length of the publisher's queue. If GossipSub is slow and the queue fills up,
// submitters wait.
const maxQueuedSubmissions = 256

// publisher sends submitted transactions to all members. It collects them into batches, and sends each batch either to
// all neighbours directly or by GossipSub, whose Publish may block for a while.
type publisher struct {
	send       func(to wire.PeerID, m message.Message, encoded []byte) bool
	host       Host
	metrics    metrics
	log        *slog.Logger
	queue      chan []*block.Tx
	done       chan struct{} // closed when run ends
	batcher    txs.Batcher   // owned by run
	overflowed func()        // called when most queues to neighbours are full, or GossipSub has dropped messages

	mu          sync.Mutex
	uplink      txs.Uplink    // guarded by mu
	directPeers []wire.PeerID // guarded by mu; all neighbours if nearly all members are neighbours, otherwise nil
}

func newPublisher(d *Driver) *publisher {
	return &publisher{
		send: d.sendBytes, host: d.cfg.Host, metrics: d.metrics, log: d.log, overflowed: d.admission.overflowed,
		queue: make(chan []*block.Tx, maxQueuedSubmissions), done: make(chan struct{}),
	}
}

// run publishes until ctx ends.
func (p *publisher) run(ctx context.Context) error {
	defer close(p.done)
	timer := time.NewTimer(0)
	defer timer.Stop()
	var overflows uint64
	for {
		var due <-chan time.Time // nil while no batch is queued, so that the select below never chooses it
		if at := p.batcher.Deadline(); !at.IsZero() {
			timer.Reset(time.Until(at))
			due = timer.C
		}
		select {
		case <-ctx.Done():
			return nil
		case list := <-p.queue:
			p.batcher.Add(list...)
			continue // other submissions may be queued, and fit into the same batch
		case <-due:
		}
		now := time.Now()
		if batch := p.batcher.Peek(now); len(batch) > 0 {
			overflows = p.publish(now, batch, overflows)
		}
	}
}

// publish sends a batch, and returns GossipSub's overflow count. Overflows is the previous count.
func (p *publisher) publish(now time.Time, batch []*block.Tx, overflows uint64) uint64 {
	m := &message.Txs{Txs: batch, Pushed: true}
	b := message.Encode(m)
	if p.sendToAll(m, b) {
		p.mu.Lock()
		defer p.mu.Unlock()
		p.batcher.SentTo(now, len(batch), len(p.directPeers))
		return overflows
	}
	p.batcher.Sent(now, len(batch))
	p.metrics.message("gossip", "out", len(b))
	if err := p.host.Publish(b); err != nil {
		p.log.Warn("gossip of transactions failed, pool reconciliation will deliver them", "txs", len(batch), "err", err)
	}
	n := p.host.Overflows()
	if n > overflows {
		p.overflowed()
	}
	return n
}

// sendToAll sends a batch to each neighbour directly, and returns true. If too few members are neighbours, or if the
// uplink has too little credit, it sends nothing and returns false. Neighbours whose queues are full get the batch by
// reconciliation.
func (p *publisher) sendToAll(m *message.Txs, b []byte) bool {
	now := time.Now()
	p.mu.Lock()
	peers := p.directPeers
	// With so few neighbours, GossipSub would send as many copies, and the neighbours would forward them to each other.
	isCheapest := len(peers) > 0 && len(peers) <= p2p.MeshDegree
	allowed := isCheapest || len(peers) > 0 && p.uplink.Allow(now, len(peers)*len(b))
	p.mu.Unlock()
	if !allowed {
		return false
	}
	full := 0 // number of neighbours whose queue is full
	for _, to := range peers {
		if !p.send(to, m, b) {
			full++
		}
	}
	if 2*full > len(peers) { // a few dead or slow neighbours must not throttle this node's clients
		p.overflowed()
	}
	return true
}

// received records the size of a batch that other peers have pushed, directly or by GossipSub.
func (p *publisher) received(bytes int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.uplink.Received(bytes)
}

// membersPerDistant is the condition for direct sending (a guess): for each distant member, which is not a neighbour,
// there are at least membersPerDistant other members. Distant members get the transactions by reconciliation.
const membersPerDistant = 8

// updateReach updates the neighbours to which the publisher sends directly. After a start, the neighbours are the
// only known members, so that the publisher sends directly while GossipSub has no mesh yet.
func (l *loop) updateReach() {
	l.neighbourCount.Store(int32(len(l.neighbours)))
	others := max(l.memberCount-1, len(l.neighbours)) // all members except this peer
	distant := others - len(l.neighbours)
	var directPeers []wire.PeerID
	if others > 0 && others >= membersPerDistant*distant {
		directPeers = slices.Clone(l.neighbours)
	}
	l.admission.setMembers(l.memberCount)
	p := l.publisher
	p.mu.Lock()
	defer p.mu.Unlock()
	p.directPeers = directPeers
}

// Publish sends transactions that are in this peer's pool to all members. While the queue is full, Publish waits. But
// before Run nothing empties the queue. Then Publish drops transactions that do not fit into the queue, and leaves them
// to reconciliation.
func (d *Driver) Publish(list []*block.Tx) {
	if !d.started.Load() {
		select {
		case d.publisher.queue <- list:
		default:
		}
		return
	}
	select {
	case d.publisher.queue <- list:
	case <-d.publisher.done:
	}
}
