package adversary

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	pubsub "github.com/libp2p/go-libp2p-pubsub"
	pb "github.com/libp2p/go-libp2p-pubsub/pb"
	"github.com/libp2p/go-libp2p/core/crypto"
	"github.com/libp2p/go-libp2p/core/host"
	"github.com/libp2p/go-libp2p/core/network"
	"github.com/libp2p/go-libp2p/core/peer"
	"github.com/libp2p/go-libp2p/core/protocol"
	"golang.org/x/sync/errgroup"
	"google.golang.org/protobuf/proto"

	"grapevine/block"
	"grapevine/block/sig"
	"grapevine/genesis"
	"grapevine/internal/client/apicall"
	"grapevine/internal/p2p/libp2phost"
	"grapevine/p2p"
	"grapevine/p2p/membership"
	"grapevine/p2p/wire"
)

// rawPeer is a malicious peer that speaks libp2p directly. It can send messages that no p2p host sends.
type rawPeer struct {
	host     host.Host
	key      sig.Key
	genesis  *genesis.Genesis
	targets  []*target
	received chan membershipMessage
}

// target is an honest peer to which a rawPeer connects.
type target struct {
	info    peer.AddrInfo
	key     block.PublicKey
	control *wire.Writer // nil: there is no connection
}

// membershipMessage is a membership message from a target.
type membershipMessage struct {
	from peer.ID
	raw  []byte
}

// maxReceived bounds the unprocessed membership messages of a rawPeer; further ones are dropped.
const maxReceived = 1000

// startRaw starts a rawPeer, connects it to all honest peers, and runs the case's runRaw.
func startRaw(ctx context.Context, c *Case, g *genesis.Genesis, peers []string, all *errgroup.Group) (string, error) {
	var seed [32]byte
	rand.Read(seed[:]) // never returns an error
	identity, _, err := crypto.GenerateEd25519Key(bytes.NewReader(seed[:]))
	if err != nil {
		return "", err
	}
	h, err := libp2phost.New(libp2phost.Config{Key: identity})
	if err != nil {
		return "", err
	}
	s := &rawPeer{host: h, key: sig.NewKey(seed), genesis: g, received: make(chan membershipMessage, maxReceived)}
	h.SetStreamHandler(s.protocol(wire.Control), s.listen)
	for lane := wire.Control + 1; lane < wire.NumLanes; lane++ {
		h.SetStreamHandler(s.protocol(lane), discard)
	}
	h.SetStreamHandler(pubsub.GossipSubID_v12, discard)
	for _, text := range peers {
		if err := s.add(ctx, text); err != nil {
			return "", errors.Join(fmt.Errorf("connecting to %s: %w", text, err), h.Close())
		}
	}
	all.Go(func() error {
		c.runRaw(ctx, s)
		return h.Close()
	})
	return h.ID().String(), nil
}

// add connects to a peer at an address.
func (s *rawPeer) add(ctx context.Context, addr string) error {
	info, err := peer.AddrInfoFromString(addr)
	if err != nil {
		return err
	}
	key, err := genesis.ParsePeerID(info.ID.String())
	if err != nil {
		return err
	}
	t := &target{info: *info, key: key}
	s.targets = append(s.targets, t)
	return s.connect(ctx, t)
}

// protocol returns the libp2p protocol ID of a lane's stream.
func (s *rawPeer) protocol(lane wire.Lane) protocol.ID {
	return protocol.ID(p2p.ProtocolID(s.genesis.ID(), lane))
}

// discard reads a stream and ignores its content.
func discard(st network.Stream) { io.Copy(io.Discard, st) }

// listen passes the membership messages on a target's control stream to received.
func (s *rawPeer) listen(st network.Stream) {
	for r := wire.NewReader(st, wire.MaxControl); ; {
		raw, err := r.Next()
		if err != nil {
			return
		}
		m, err := wire.DecodeControl(raw)
		if content, ok := m.(wire.Membership); ok && err == nil {
			select {
			case s.received <- membershipMessage{st.Conn().RemotePeer(), content}:
			default: // the channel is full: drops the message
			}
		}
	}
}

// connect connects to a target and sends a Hello, as a p2p host does.
func (s *rawPeer) connect(ctx context.Context, t *target) error {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	if err := s.host.Connect(ctx, t.info); err != nil {
		return err
	}
	st, err := s.host.NewStream(ctx, t.info.ID, s.protocol(wire.Control))
	if err != nil {
		return err
	}
	t.control = wire.NewWriter(st)
	s.send(t, wire.Hello{
		Genesis: s.genesis.ID(), VersionLow: 1, VersionHigh: 1 << 10, Software: "adversary", Base: 1,
		Clock: time.Now(), Instance: 1, Started: time.Now(),
	})
	if s.host.ID().String() < t.info.ID.String() {
		s.send(t, wire.Begin{})
	}
	return nil
}

// send sends a control message to a target. If the connection has ended, it sets control to nil.
func (s *rawPeer) send(t *target, m wire.ControlMessage) {
	if t.control != nil && t.control.Write(wire.EncodeControl(m)) != nil {
		t.control = nil
	}
}

// reconnect connects again to targets that have closed the connection.
func (s *rawPeer) reconnect(ctx context.Context) {
	for _, t := range s.targets {
		if t.control == nil && ctx.Err() == nil {
			s.connect(ctx, t)
		}
	}
}

// equivocate runs two membership cores with the same key, incarnation and version, but with different
// records. Half of the targets see one record with its heartbeats, and half the other.
func equivocate(ctx context.Context, s *rawPeer) {
	var faces [2]*membership.Core // faces[i%2] is the core that target i sees
	now := time.Now()
	for i := range faces {
		faces[i] = membership.New(now, membership.Config{
			Self:        s.key.Public(),
			Sign:        func(b []byte) block.Signature { return s.key.Sign(block.DomainRecord, s.genesis.ID(), b) },
			Incarnation: uint64(now.UnixNano()),
			Info:        membership.Info{Addrs: []string{"/ip4/127.0.0.1/udp/9/quic-v1"}},
		}, [32]byte{byte(i)})
	}
	indexOf := func(matches func(t *target) bool) int { return slices.IndexFunc(s.targets, matches) }
	for i, t := range s.targets {
		faces[i%2].PeerUp(now, t.key, t.info.Addrs[0].String())
	}
	ticker := time.NewTicker(100 * time.Millisecond)
	defer ticker.Stop()
	for round := 0; ; {
		select {
		case <-ctx.Done():
			return
		case received := <-s.received:
			if m, err := membership.Decode(received.raw); err == nil {
				i := indexOf(func(t *target) bool { return t.info.ID == received.from })
				faces[i%2].Receive(time.Now(), s.targets[i].key, m)
			}
		case <-ticker.C:
			if round++; round%10 == 0 { // once a second
				s.reconnect(ctx)
			}
			for _, f := range faces {
				f.Tick(time.Now())
			}
		}
		for _, f := range faces {
			for _, e := range f.Effects() {
				if send, ok := e.(membership.Send); ok {
					to := s.targets[indexOf(func(t *target) bool { return t.key == send.To })]
					s.send(to, wire.Membership(membership.Encode(send.Message)))
				}
			}
		}
	}
}

// subscribeToThousands repeatedly subscribes to thousands of new GossipSub topics.
func subscribeToThousands(ctx context.Context, s *rawPeer) {
	streams := map[peer.ID]network.Stream{}
	lastKeepalive := time.Now()
	for topic := 0; ctx.Err() == nil; {
		keepaliveDue := time.Since(lastKeepalive) > time.Second
		if keepaliveDue {
			lastKeepalive = time.Now()
		}
		for _, t := range s.targets {
			if keepaliveDue {
				s.send(t, wire.Keepalive{})
			}
			rpc := &pb.RPC{}
			for range 5000 {
				topic++
				rpc.Subscriptions = append(rpc.Subscriptions, &pb.RPC_SubOpts{Subscribe: proto.Bool(true), Topicid: proto.String(fmt.Sprint("topic ", topic))})
			}
			raw, err := proto.Marshal(rpc)
			if err != nil {
				return // cannot happen: the message is valid
			}
			st := streams[t.info.ID]
			if st == nil {
				if st, err = s.host.NewStream(ctx, t.info.ID, pubsub.GossipSubID_v12); err != nil {
					continue
				}
				streams[t.info.ID] = st
			}
			st.SetWriteDeadline(time.Now().Add(time.Second))
			if _, err := st.Write(append(binary.AppendUvarint(nil, uint64(len(raw))), raw...)); err != nil {
				st.Reset()
				delete(streams, t.info.ID)
			}
		}
		s.reconnect(ctx)
		_ = apicall.Sleep(ctx, pause)
	}
}
