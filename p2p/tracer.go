package p2p

import (
	"sync"
	"sync/atomic"
	"time"

	pubsub "github.com/libp2p/go-libp2p-pubsub"
	"github.com/libp2p/go-libp2p/core/peer"
	"github.com/libp2p/go-libp2p/core/protocol"
	"google.golang.org/protobuf/proto"
)

// tracer counts the results of GossipSub's messages. In particular it counts dropped messages, which GossipSub
// reports only to tracers. GossipSub's event loop calls the tracer's methods.
type tracer struct {
	m     *metrics
	topic string // whose mesh it follows

	overflows atomic.Uint64 // messages dropped because a neighbour's queue was full

	mu      sync.Mutex
	streams map[peer.ID]bool // guarded by mu; peers to which GossipSub has a stream
	joined  map[peer.ID]bool // guarded by mu; peers that have subscribed to the topic
	mesh    map[peer.ID]bool // guarded by mu; peers in the mesh
}

func newTracer(m *metrics, topic string) *tracer {
	// These series exist also in small networks, which send transactions without GossipSub.
	for _, event := range []string{"accepted", "duplicate", "undeliverable", "throttled", "dropped: queue full", "rejected: " + pubsub.RejectValidationFailed, "rejected: " + pubsub.RejectValidationIgnored} {
		m.pubsub.WithLabelValues(event)
	}
	m.pubsubBytes.WithLabelValues("in")
	m.pubsubBytes.WithLabelValues("out")
	return &tracer{
		m:       m,
		topic:   topic,
		streams: make(map[peer.ID]bool),
		joined:  make(map[peer.ID]bool),
		mesh:    make(map[peer.ID]bool),
	}
}

func (t *tracer) count(event string, n int) { t.m.pubsub.WithLabelValues(event).Add(float64(n)) }

// RecvRPC implements pubsub.RawTracer.
func (t *tracer) RecvRPC(rpc *pubsub.RPC) {
	t.m.pubsubBytes.WithLabelValues("in").Add(float64(proto.Size(&rpc.RPC)))
}

// SendRPC implements pubsub.RawTracer.
func (t *tracer) SendRPC(rpc *pubsub.RPC, _ peer.ID) {
	t.m.pubsubBytes.WithLabelValues("out").Add(float64(proto.Size(&rpc.RPC)))
}

// SendRPCCompleted implements pubsub.RawTracer.
func (t *tracer) SendRPCCompleted(*pubsub.RPC, peer.ID, time.Duration) {}

// DropRPC implements pubsub.RawTracer: a neighbour's queue was full.
func (t *tracer) DropRPC(rpc *pubsub.RPC, _ peer.ID) {
	t.count("dropped: queue full", len(rpc.GetPublish()))
	t.overflows.Add(uint64(len(rpc.GetPublish())))
}

// RejectMessage implements pubsub.RawTracer.
func (t *tracer) RejectMessage(_ *pubsub.Message, reason string) { t.count("rejected: "+reason, 1) }

// UndeliverableMessage implements pubsub.RawTracer.
func (t *tracer) UndeliverableMessage(*pubsub.Message) { t.count("undeliverable", 1) }

// DuplicateMessage implements pubsub.RawTracer.
func (t *tracer) DuplicateMessage(*pubsub.Message) { t.count("duplicate", 1) }

// DeliverMessage implements pubsub.RawTracer.
func (t *tracer) DeliverMessage(*pubsub.Message) { t.count("accepted", 1) }

// ThrottlePeer implements pubsub.RawTracer.
func (t *tracer) ThrottlePeer(peer.ID) { t.count("throttled", 1) }

// OnNewOutboundStream implements pubsub.RawTracer.
func (t *tracer) OnNewOutboundStream(p peer.ID, _ protocol.ID) { t.setPeer(t.streams, p, true) }

// OnClosedOutboundStream implements pubsub.RawTracer.
func (t *tracer) OnClosedOutboundStream(p peer.ID) {
	t.setPeer(t.streams, p, false)
	t.setPeer(t.mesh, p, false)
}

// Graft implements pubsub.RawTracer.
func (t *tracer) Graft(p peer.ID, topic string) {
	if topic == t.topic {
		t.setPeer(t.mesh, p, true)
	}
}

// Prune implements pubsub.RawTracer.
func (t *tracer) Prune(p peer.ID, topic string) {
	if topic == t.topic {
		t.setPeer(t.mesh, p, false)
	}
}

// setPeer adds a peer to a set or removes it.
func (t *tracer) setPeer(set map[peer.ID]bool, p peer.ID, member bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if member {
		set[p] = true
	} else {
		delete(set, p)
	}
}

// reaches reports whether GossipSub has a stream to a peer and has received the peer's subscription. If two
// peers connect to each other simultaneously, GossipSub may permanently lack the stream or the subscription.
// Then it sends no messages to the peer.
func (t *tracer) reaches(p peer.ID) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.streams[p] && t.joined[p]
}

func (t *tracer) meshSize() int {
	t.mu.Lock()
	defer t.mu.Unlock()
	return len(t.mesh)
}

// The other methods of pubsub.RawTracer do nothing.

func (t *tracer) Join(string)                     {}
func (t *tracer) Leave(string)                    {}
func (t *tracer) ValidateMessage(*pubsub.Message) {}
