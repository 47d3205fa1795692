package p2p

import (
	"context"
	"encoding/binary"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	pubsub "github.com/libp2p/go-libp2p-pubsub"
	pb "github.com/libp2p/go-libp2p-pubsub/pb"
	"github.com/libp2p/go-libp2p/core/network"
	"github.com/libp2p/go-libp2p/core/peer"
	"google.golang.org/protobuf/proto"

	"grapevine/internal/test/testkit"
)

// subscribe subscribes the stranger to topics at the node's GossipSub.
func (s *stranger) subscribe(topics ...string) network.Stream {
	s.t.Helper()
	st, err := s.NewStream(context.Background(), s.to.self, pubsub.GossipSubID_v12)
	if err != nil {
		s.t.Fatal(err)
	}
	rpc := &pb.RPC{}
	for _, topic := range topics {
		rpc.Subscriptions = append(rpc.Subscriptions, &pb.RPC_SubOpts{Subscribe: proto.Bool(true), Topicid: proto.String(topic)})
	}
	raw, err := proto.Marshal(rpc)
	if err != nil {
		s.t.Fatal(err)
	}
	if _, err := st.Write(append(binary.AppendUvarint(nil, uint64(len(raw))), raw...)); err != nil {
		s.t.Fatal(err)
	}
	return st
}

func (t *tracer) hasJoined(p peer.ID) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.joined[p]
}

// A peer's subscriptions are bounded: GossipSub would store any number of topics.
func TestOtherTopicsAreNotStored(t *testing.T) {
	withStranger(t, func(t *testing.T, a *node, s *stranger) {
		s.SetStreamHandler(pubsub.GossipSubID_v12, func(network.Stream) {}) // GossipSub lists the peers that support it
		s.greet()
		s.subscribe("other", a.topic.topic.String())
		time.Sleep(time.Second)
		if !a.topic.tracer.hasJoined(s.ID()) {
			t.Error("the peer is not subscribed to the topic")
		}
		if got := a.topic.pubsub.ListPeers("other"); len(got) != 0 {
			t.Errorf("%v are remembered for another topic", got)
		}
	})
}

func TestFarTooManyTopicsAreRefused(t *testing.T) {
	withStranger(t, func(t *testing.T, a *node, s *stranger) {
		s.greet()
		topics := []string{a.topic.topic.String()}
		for i := range 100 {
			topics = append(topics, fmt.Sprint("topic ", i))
		}
		s.subscribe(topics...)
		time.Sleep(time.Second)
		if a.topic.tracer.hasJoined(s.ID()) {
			t.Error("a message with a hundred topics is not rejected")
		}
	})
}

// GossipSub accepts streams of neighbours only. One that is opened slightly too early waits.
func TestGossipIsForNeighboursOnly(t *testing.T) {
	withStranger(t, func(t *testing.T, a *node, s *stranger) {
		s.subscribe(a.topic.topic.String())
		time.Sleep(time.Second)
		if a.topic.tracer.hasJoined(s.ID()) {
			t.Error("a peer that is no neighbour is subscribed")
		}
		s.greet()
		synctest.Wait()
		if !a.topic.tracer.hasJoined(s.ID()) {
			t.Error("a neighbour is not subscribed")
		}
	})
}

// A peer that prunes cannot make this host dial others: membership alone decides that.
func TestGossipSubDoesNotDial(t *testing.T) {
	inBubble(t, func(t *testing.T, p *packets) {
		a, b := listen(t, 1, p.at(1)).start(), listen(t, 2, p.at(2)).start()
		for _, n := range []*node{a, b} {
			t.Cleanup(func() { n.stop(t) })
		}
		to := peer.AddrInfo{ID: b.self, Addrs: b.libp2p.Addrs()}
		if err := a.topic.libp2pHost.Connect(context.Background(), to); err == nil || len(a.swarm.Conns()) != 0 {
			t.Errorf("GossipSub dialled a peer: %v, %d connections", err, len(a.swarm.Conns()))
		}
	})
}

// Peers that are not preferred are not in the mesh while enough others are.
func TestLargeMeshHasPreferredPeers(t *testing.T) {
	inBubble(t, func(t *testing.T, p *packets) {
		a := listen(t, 1, p.at(1)).start()
		nodes := []*node{a}
		for i := range 12 {
			nodes = append(nodes, listen(t, i+2, p.at(i+2, bootstrap(a))).start())
		}
		for _, n := range nodes {
			t.Cleanup(func() { n.stop(t) })
		}
		for i, n := range nodes[1:] {
			a.awaitSeen(t, seen{"up", n.ID(), ""})
			if i < meshPreferred {
				a.Prefer(n.ID())
			}
		}
		time.Sleep(time.Minute)
		if a.topic.tracer.meshSize() < 2 {
			t.Errorf("%d peers are in the mesh, want 2 at least", a.topic.tracer.meshSize())
		}
		for _, n := range nodes[1+meshPreferred:] { // membership may have selected some of them: these may be in the mesh
			if !a.Selected(n.ID()) && a.topic.tracer.holds(n.self) {
				t.Errorf("%s is in the mesh, and not preferred", n.ID().Short())
			}
		}
	})
}

// An older peer would penalize whoever relays a batch with predecessors on its topic.
func TestBatchWithPredecessorsTakesOnlyItsOwnTopic(t *testing.T) {
	inBubble(t, func(t *testing.T, p *packets) {
		var received published
		b := startNode(t, 1, p.at(1, func(c *Config) { c.Validate = received.validate }))
		a := startNode(t, 0, p.at(0, bootstrap(b)))
		time.Sleep(20 * time.Second) // for GossipSub's mesh

		batch := []byte{3<<3 | 2, 3, 4<<3 | 2, 1, 1} // Pool.txs.predecessors has one byte
		testkit.NoError(t, a.topic.topic.Publish(t.Context(), batch))
		time.Sleep(5 * time.Second)
		if received.count() != 0 {
			t.Error("the batch is accepted on the topic of older peers")
		}

		testkit.NoError(t, a.Publish(batch))
		time.Sleep(5 * time.Second)
		if received.count() != 1 {
			t.Error("the batch is not accepted on its own topic")
		}
	})
}
