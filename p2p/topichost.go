package p2p

import (
	"context"
	"fmt"
	"time"

	"github.com/libp2p/go-libp2p/core/event"
	"github.com/libp2p/go-libp2p/core/host"
	"github.com/libp2p/go-libp2p/core/network"
	"github.com/libp2p/go-libp2p/core/peer"
	"github.com/libp2p/go-libp2p/core/protocol"
	"github.com/libp2p/go-libp2p/p2p/host/eventbus"

	pubsub "github.com/libp2p/go-libp2p-pubsub"

	"grapevine/p2p/wire"
)

// topicHost is a wrapper around the libp2p host for GossipSub. Through the wrapper, GossipSub sees only neighbours,
// and only the connections in use. Without the wrapper, GossipSub would open its streams on the first connection to a
// peer. If this connection were then closed as a duplicate, GossipSub might permanently lose the peer's subscription.
type topicHost struct {
	host.Host
	table   *linkTable
	bus     event.Bus     // the event bus of GossipSub, which receives only the events of emitter
	emitter event.Emitter // announces new neighbours
}

func newTopicHost(h *Host) (*topicHost, error) {
	t := &topicHost{Host: h.libp2p, table: &h.table, bus: eventbus.NewBus()}
	var err error
	if t.emitter, err = t.bus.Emitter(new(event.EvtPeerIdentificationCompleted)); err != nil {
		return nil, fmt.Errorf("announcing neighbours to GossipSub: %w", err)
	}
	return t, nil
}

// EventBus implements host.Host.
func (t *topicHost) EventBus() event.Bus { return t.bus }

// openWait is how long NewStream waits for the peer to become a neighbour. The time suffices for a
// reconnection.
const openWait = 30 * time.Second

// NewStream implements host.Host. If the peer is no neighbour, NewStream waits for it to reconnect, since
// GossipSub does not retry after an error.
func (t *topicHost) NewStream(ctx context.Context, p peer.ID, ids ...protocol.ID) (network.Stream, error) {
	ctx, cancel := context.WithTimeout(ctx, openWait)
	defer cancel()
	id := wire.PeerID(p.String())
	l := t.table.awaitNeighbour(ctx, id)
	if l == nil {
		return nil, fmt.Errorf("%s is no neighbour", id)
	}
	return l.openStream(ctx, ids...)
}

// Connect implements host.Host. It always returns an error, since only the membership core decides which peers to
// dial. GossipSub would also dial the peers that a PRUNE message suggests (peer exchange).
func (t *topicHost) Connect(_ context.Context, to peer.AddrInfo) error {
	return fmt.Errorf("connecting to %s: GossipSub must not dial", to.ID)
}

// SetStreamHandler implements host.Host. The handler receives only streams of neighbours, and only after PeerUp has
// returned.
func (t *topicHost) SetStreamHandler(id protocol.ID, handler network.StreamHandler) {
	t.Host.SetStreamHandler(id, t.forNeighbours(handler))
}

// SetStreamHandlerMatch implements host.Host.
func (t *topicHost) SetStreamHandlerMatch(id protocol.ID, match func(protocol.ID) bool, handler network.StreamHandler) {
	t.Host.SetStreamHandlerMatch(id, match, t.forNeighbours(handler))
}

// forNeighbours returns a handler that resets streams of peers that are no neighbours.
func (t *topicHost) forNeighbours(handler network.StreamHandler) network.StreamHandler {
	return func(s network.Stream) {
		l := t.table.linkOf(s.Conn())
		if l == nil || !l.awaitUp() {
			s.Reset()
			return
		}
		handler(s)
	}
}

// announce notifies GossipSub of a new neighbour.
func (t *topic) announce(p peer.ID) {
	// Emit fails only after the bus is closed. GossipSub is then stopped too.
	_ = t.libp2pHost.emitter.Emit(event.EvtPeerIdentificationCompleted{
		Peer:      p,
		Protocols: []protocol.ID{pubsub.GossipSubID_v12},
	})
}
