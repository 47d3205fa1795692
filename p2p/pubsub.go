package p2p

import (
	"context"
	"crypto/sha256"
	"fmt"
	"runtime"
	"sync/atomic"
	"time"

	pubsub "github.com/libp2p/go-libp2p-pubsub"
	pb "github.com/libp2p/go-libp2p-pubsub/pb"
	"github.com/libp2p/go-libp2p/core/peer"
	"google.golang.org/protobuf/encoding/protowire"

	"grapevine/block"
	"grapevine/internal/p2p/upkeep"
	"grapevine/p2p/wire"
)

// Verdict is the result of a Validator.
type Verdict uint8

// The verdicts. Only accepted messages are forwarded.
const (
	VerdictAccept Verdict = iota // valid and new
	VerdictIgnore                // a duplicate, or a message that cannot be accepted at present
	VerdictReject                // invalid; the validator has already charged the sender
)

// Validator validates a message of the transactions' topic, and also handles its content: the
// host does not deliver the message in any other way. The validator runs in one goroutine per
// processor. So its run time limits the throughput of the topic.
type Validator func(ctx context.Context, from wire.PeerID, data []byte) Verdict

func ignoreAll(context.Context, wire.PeerID, []byte) Verdict { return VerdictIgnore }

// The sizes of GossipSub's queues, in messages. With the default size of 32, GossipSub silently
// drops most messages of a burst. A message is a batch of up to 32 KiB, so that a queue of 2048
// messages has room for seconds of load.
const (
	validateQueue = 2048
	outboundQueue = 2048
)

// topic is the state of GossipSub. It relays messages unchanged, and peers below VersionPredecessors would penalize a
// batch that names predecessors. So such batches have a topic of their own, which those peers do not join.
type topic struct {
	host       *Host
	cancel     context.CancelFunc // stops GossipSub
	pubsub     *pubsub.PubSub
	libp2pHost *topicHost
	topic      *pubsub.Topic // of all releases
	ordered    *pubsub.Topic // for batches that name predecessors
	tracer     *tracer
	events     *pubsub.TopicEventHandler // reports which peers subscribe and unsubscribe
	opened     atomic.Bool               // set by Run; until then messages are ignored
	limit      int                       // maximum size of a message
}

func topicName(h *Host) string { return prefix(h.cfg.Network.ID) + "txs/1" }

func orderedTopicName(h *Host) string { return prefix(h.cfg.Network.ID) + "txs/2" }

// topicFor returns the topic on which a message belongs.
func (t *topic) topicFor(data []byte) *pubsub.Topic {
	const txsField, predecessorsField = 3, 4 // in the messages Pool and Txs
	if len(bytesField(bytesField(data, txsField), predecessorsField)) > 0 {
		return t.ordered
	}
	return t.topic
}

// bytesField returns the value of a field of a protobuf message, or nil.
func bytesField(b []byte, wanted protowire.Number) []byte {
	for {
		number, typ, size := protowire.ConsumeField(b)
		if size < 0 {
			return nil
		}
		if number == wanted && typ == protowire.BytesType {
			_, _, tagSize := protowire.ConsumeTag(b)
			value, _ := protowire.ConsumeBytes(b[tagSize:])
			return value
		}
		b = b[size:]
	}
}

// maxSubscriptions is the maximum number of subscriptions in one GossipSub message.
const maxSubscriptions = 8

// MaxPublish returns the maximum size of a message of the transactions' topic.
func MaxPublish(l block.Limits) int { return MaxMessage(wire.Txs, l) }

// joinTopic starts GossipSub and joins the topic. Messages have no author and no signature, since
// each transaction is signed. The ID of a message is its hash, so that GossipSub also detects
// duplicates that different peers have published.
func joinTopic(h *Host) (*topic, error) {
	ctx, cancel := context.WithCancel(context.Background())
	t := &topic{host: h, cancel: cancel, tracer: newTracer(h.metrics, topicName(h)), limit: MaxPublish(h.cfg.Network.limits())}
	libp2pHost, err := newTopicHost(h)
	if err != nil {
		cancel()
		return nil, err
	}
	t.libp2pHost = libp2pHost

	knownTopics := pubsub.NewAllowlistSubscriptionFilter(topicName(h), orderedTopicName(h))
	t.pubsub, err = pubsub.NewGossipSub(ctx, libp2pHost,
		pubsub.WithMessageSignaturePolicy(pubsub.StrictNoSign),
		pubsub.WithNoAuthor(),
		pubsub.WithMessageIdFn(t.messageID),
		pubsub.WithMaxMessageSize(t.limit+slack), // the maximum size of an RPC, which contains the message
		pubsub.WithPeerOutboundQueueSize(outboundQueue),
		pubsub.WithValidateQueueSize(validateQueue),
		pubsub.WithValidateWorkers(max(2, runtime.GOMAXPROCS(0))),
		// An honest peer sends its subscriptions when its stream opens, and
		// a few times again when its mesh changes.
		pubsub.WithSubscriptionFilter(pubsub.WrapLimitSubscriptionFilter(knownTopics, maxSubscriptions)),
		pubsub.WithPeerExchange(false), // topicHost.Connect refuses all dials
		// Flood publishing would send each of this host's batches to all neighbours. Without flood
		// publishing a batch needs a few more hops. Pool reconciliation delivers lost batches.
		pubsub.WithFloodPublish(false),
		pubsub.WithGossipSubParams(meshParams()),
		pubsub.WithRawTracer(t.tracer),
		pubsub.WithPeerScore(&pubsub.PeerScoreParams{
			SkipAtomicValidation: true, // allows omitted parameters, which disable parts of the score
			AppSpecificScore:     h.table.gossipScore, AppSpecificWeight: 1,
			DecayInterval: time.Second, DecayToZero: 0.01,
		}, &pubsub.PeerScoreThresholds{SkipAtomicValidation: true, GossipThreshold: -10, PublishThreshold: -10, GraylistThreshold: -10}),
	)
	if err != nil {
		cancel()
		return nil, fmt.Errorf("starting GossipSub: %w", err)
	}
	if err := t.join(); err != nil {
		cancel()
		return nil, fmt.Errorf("joining the transactions' topic: %w", err)
	}
	return t, nil
}

// iDontWantBytes is the minimum size of a message for which IDONTWANT is sent. An IDONTWANT takes one
// packet to each neighbour in the mesh. So it reduces the traffic only if it prevents a duplicate of
// several packets.
const iDontWantBytes = 8 << 10

// MeshDegree is the number of neighbours to which GossipSub sends a message.
const MeshDegree = upkeep.MeshDegree

// meshParams returns GossipSub parameters with fewer duplicates than the defaults. Duplicates grow with the degree,
// whereas a low degree delays only the slowest deliveries. MeshDegree is the minimum at which a random graph is connected.
//
// With such a low degree, the mesh may exclude a peer for some time: if all other peers have the
// maximum degree, they prune the peer, which then has to wait until a back-off ends. This is common in
// networks of five or six peers: a peer with a degree above Dhi prunes some neighbours at
// its next heartbeat, and peers that started together select the same neighbour. So the back-off is as
// short as possible (GossipSub clears expired back-offs at every 15th heartbeat), and each peer sends
// IHAVE to one peer outside of its mesh. All other gossip is disabled, since pool reconciliation delivers lost transactions too.
// With more gossip, peers under load would request messages that are already in flight.
func meshParams() pubsub.GossipSubParams {
	p := pubsub.DefaultGossipSubParams()
	p.D, p.Dlo, p.Dhi = MeshDegree, MeshDegree, MeshDegree+1
	p.Dscore, p.Dout = 2, 0
	p.Dlazy, p.GossipFactor = 1, 0
	p.PruneBackoff = 5 * time.Second
	p.IDontWantMessageThreshold = iDontWantBytes
	return p
}

// meshPreferred is the degree of the mesh. If there are at least that many preferred neighbours, the mesh
// accepts only preferred neighbours.
const meshPreferred = 3

// unadmittedScore is the score of neighbours that the network's rules do not admit. It is below all thresholds in joinTopic. So
// GossipSub sends such neighbours nothing but its subscription, and ignores their messages.
const unadmittedScore = -100

// gossipScore returns GossipSub's application-specific score of a peer. A negative score keeps a peer out
// of the mesh. Peers that are not preferred have a negative score if there are enough preferred neighbours.
// Otherwise an attacker could fill the mesh with identities that forward nothing.
func (t *linkTable) gossipScore(p peer.ID) float64 {
	t.mu.RLock()
	defer t.mu.RUnlock()
	l := t.neighbours[wire.PeerID(p.String())]
	switch {
	case l != nil && !l.admitted.Load():
		return unadmittedScore
	case l == nil || l.preferred():
		return 0
	}
	preferred := 0
	for _, m := range t.neighbours {
		if m.preferred() {
			preferred++
		}
	}
	if preferred >= meshPreferred {
		return -1
	}
	return 0
}

// messageID returns the hash of a message's content. The topics have distinct IDs, or a copy on the wrong one would
// make the right one a duplicate.
func (t *topic) messageID(m *pb.Message) string {
	sum := sha256.Sum256(m.GetData())
	if m.GetTopic() == orderedTopicName(t.host) {
		return string(sum[:]) + "2"
	}
	return string(sum[:])
}

// join joins both topics.
func (t *topic) join() (err error) {
	if t.topic, err = t.relay(topicName(t.host)); err != nil {
		return err
	}
	if t.ordered, err = t.relay(orderedTopicName(t.host)); err != nil {
		return err
	}
	t.events, err = t.topic.EventHandler()
	return err
}

// relay joins a topic, and registers its validator.
func (t *topic) relay(name string) (*pubsub.Topic, error) {
	// The validator is inline. With asynchronous validators, GossipSub would drop messages while too
	// many validators run. The messages would be lost, since GossipSub has already marked them as seen.
	if err := t.pubsub.RegisterTopicValidator(name, t.validate, pubsub.WithValidatorInline(true)); err != nil {
		return nil, err
	}
	joined, err := t.pubsub.Join(name)
	if err != nil {
		return nil, err
	}
	_, err = joined.Relay() // joins the mesh without a subscription, whose buffer could overflow
	return joined, err
}

// followSubscriptions tells the tracer which peers subscribe to the topic, until ctx is done.
func (t *topic) followSubscriptions(ctx context.Context) {
	defer t.events.Cancel()
	for {
		ev, err := t.events.NextPeerEvent(ctx)
		if err != nil {
			return
		}
		t.tracer.setPeer(t.tracer.joined, ev.Peer, ev.Type == pubsub.PeerJoin)
	}
}

// validate passes a message to Config.Validate, and converts the verdict.
func (t *topic) validate(ctx context.Context, from peer.ID, m *pubsub.Message) pubsub.ValidationResult {
	if from == t.host.self {
		return pubsub.ValidationAccept // this host has published the message
	}
	if !t.opened.Load() || m.GetTopic() != t.topicFor(m.GetData()).String() {
		return pubsub.ValidationIgnore
	}
	switch t.host.cfg.Validate(ctx, wire.PeerID(from.String()), m.GetData()) {
	case VerdictAccept:
		return pubsub.ValidationAccept
	case VerdictReject:
		return pubsub.ValidationReject
	default:
		return pubsub.ValidationIgnore
	}
}

// Overflows returns the number of transaction messages that GossipSub has dropped because a neighbour's queue was full.
func (h *Host) Overflows() uint64 { return h.topic.tracer.overflows.Load() }

// Publish publishes a message on the transactions' topic. It returns an error if the message is too
// large. It returns no error if the mesh is currently empty, although no peer then receives the message.
func (h *Host) Publish(data []byte) error {
	if len(data) > h.topic.limit {
		return fmt.Errorf("publishing %d bytes: want at most %d", len(data), h.topic.limit)
	}
	if err := h.topic.topicFor(data).Publish(context.Background(), data); err != nil {
		return fmt.Errorf("publishing: %w", err)
	}
	h.metrics.pubsub.WithLabelValues("published").Inc()
	return nil
}
