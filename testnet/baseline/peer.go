package baseline

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"sync"
	"sync/atomic"
	"time"

	pubsub "github.com/libp2p/go-libp2p-pubsub"
	pb "github.com/libp2p/go-libp2p-pubsub/pb"
	"github.com/libp2p/go-libp2p/core/crypto"
	"github.com/libp2p/go-libp2p/core/host"
	"github.com/libp2p/go-libp2p/core/network"
	"github.com/libp2p/go-libp2p/core/peer"
	"github.com/libp2p/go-libp2p/core/protocol"
	ma "github.com/multiformats/go-multiaddr"

	"grapevine/block"
	"grapevine/dissemination/arrival"
	"grapevine/internal/p2p/libp2phost"
	"grapevine/p2p/wire"
	"grapevine/testnet/baseline/fabric"
)

// Config configures a peer. All fields except Dial and OnTxs are required.
type Config struct {
	Seed         [32]byte // of the peer's private key
	Listen       string   // a QUIC multiaddr
	SourceIP     net.IP   // the source address of outgoing packets
	ListenPacket func(*net.UDPAddr) (net.PacketConn, error)
	Dial         []peer.AddrInfo // peers to which the peer keeps connections
	Chain        *Chain          // stores the accepted blocks
	// OnBlock is called for every block that the peer accepts, its own included. The call must
	// return quickly.
	OnBlock func(arrival.Accepted)
	// OnTxs makes a GossipSub peer also join a topic for transactions. It is called for each batch, the peer's own included.
	OnTxs func(batch []byte)
}

// identity returns the private key for a seed.
func identity(seed [32]byte) crypto.PrivKey {
	key, _, err := crypto.GenerateEd25519Key(bytes.NewReader(seed[:]))
	if err != nil {
		panic(err) // cannot happen: the seed has the right length
	}
	return key
}

// idOf returns the libp2p peer ID for a seed.
func idOf(seed [32]byte) peer.ID {
	id, err := peer.IDFromPrivateKey(identity(seed))
	if err != nil {
		panic(err) // cannot happen: every Ed25519 key has a peer ID
	}
	return id
}

// PeerID returns the ID of the peer with this seed.
func PeerID(seed [32]byte) wire.PeerID { return wire.PeerID(idOf(seed).String()) }

// Address returns the peer ID and the address that others dial.
func (c Config) Address() peer.AddrInfo {
	return peer.AddrInfo{ID: idOf(c.Seed), Addrs: []ma.Multiaddr{ma.StringCast(c.Listen)}}
}

// open opens the peer's socket, with a libp2p host on it that limits nothing.
func (c Config) open() (host.Host, error) {
	h, err := libp2phost.New(libp2phost.Config{Key: identity(c.Seed), Packets: c.ListenPacket, Source: c.SourceIP})
	if err != nil {
		return nil, fmt.Errorf("starting libp2p: %w", err)
	}
	if err := libp2phost.Listen(h, c.Listen); err != nil {
		h.Close()
		return nil, fmt.Errorf("listening on %s: %w", c.Listen, err)
	}
	return h, nil
}

// node is the common part of Peer and FabricPeer.
type node struct {
	cfg        Config
	host       host.Host
	duplicates atomic.Int64 // bytes
	dropped    atomic.Int64 // messages
}

// ID returns the peer's ID.
func (n *node) ID() peer.ID { return n.host.ID() }

// Connected says whether the peer is connected to another.
func (n *node) Connected(id peer.ID) bool {
	return n.host.Network().Connectedness(id) == network.Connected
}

// DuplicateBytes returns the bytes of duplicate block bodies that the peer received.
func (n *node) DuplicateBytes() int64 { return n.duplicates.Load() }

// Dropped returns how many messages the peer dropped because a queue was full.
func (n *node) Dropped() int64 { return n.dropped.Load() }

const (
	dialEvery   = time.Second
	dialTimeout = 10 * time.Second
)

// runConnected calls do, and keeps connections to the peers in Config.Dial until do returns. Of two peers that
// dial each other, the one with the lower ID waits before its first dial.
func (n *node) runConnected(ctx context.Context, wait time.Duration, do func(context.Context) error) error {
	ctx, cancel := context.WithCancel(ctx)
	var dialling sync.WaitGroup
	for _, to := range n.cfg.Dial {
		dialling.Go(func() {
			if wait > 0 && n.host.ID() < to.ID {
				select {
				case <-ctx.Done():
				case <-time.After(wait):
				}
			}
			n.keepConnected(ctx, to)
		})
	}
	err := do(ctx)
	cancel()
	dialling.Wait()
	return err
}

// keepConnected dials a peer whenever there is no connection to it, until ctx ends.
func (n *node) keepConnected(ctx context.Context, to peer.AddrInfo) {
	ticker := time.NewTicker(dialEvery)
	defer ticker.Stop()
	for {
		if !n.Connected(to.ID) {
			dialling, cancel := context.WithTimeout(ctx, dialTimeout)
			_ = n.host.Connect(dialling, to) // after an error the next tick dials again
			cancel()
		}
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
		}
	}
}

// NewBlock returns the block at a height, with a body of size bytes. The body has no content. All peers
// derive the same ID from the height.
func NewBlock(height uint64, size int) fabric.Block {
	return fabric.Block{ID: sha256.Sum256(binary.BigEndian.AppendUint64(nil, height)), Height: height, Size: size}
}

// Chain stores a peer's blocks. Like a ledger, it outlives a crash of the peer. The zero value is an
// empty chain.
type Chain struct {
	mu     sync.Mutex
	blocks map[uint64]fabric.Block // guarded by mu; by height
	height uint64                  // guarded by mu; no block up to this height is missing
}

// add stores a block, and says whether it is new.
func (c *Chain) add(b fabric.Block) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if _, known := c.blocks[b.Height]; known {
		return false
	}
	if c.blocks == nil {
		c.blocks = map[uint64]fabric.Block{}
	}
	c.blocks[b.Height] = b
	for {
		if _, known := c.blocks[c.height+1]; !known {
			return true
		}
		c.height++
	}
}

// list returns the blocks before the first missing one.
func (c *Chain) list() []fabric.Block {
	c.mu.Lock()
	defer c.mu.Unlock()
	out := make([]fabric.Block, c.height)
	for i := range out {
		out[i] = c.blocks[uint64(i)+1]
	}
	return out
}

// Tip returns the height and the ID of the last block before the first missing one; both are zero
// when block 1 is missing.
func (c *Chain) Tip() (uint64, block.ID) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.height, c.blocks[c.height].ID
}

// Messages has all messages that a network's Fabric peers have sent. All peers run in one process and
// share it. So the links carry only a message's number, padded to the message's size. The zero value
// is empty.
type Messages struct {
	mu   sync.Mutex
	sent []fabric.Message // guarded by mu
}

// encode stores a message and returns the bytes for the wire.
func (s *Messages) encode(m fabric.Message) []byte {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.sent = append(s.sent, m)
	b := make([]byte, fabric.Size(m)) // at least 9 bytes: the number fits
	binary.BigEndian.PutUint64(b, uint64(len(s.sent)-1))
	return b
}

// decode returns the message that encode turned into b.
func (s *Messages) decode(b []byte) fabric.Message {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.sent[binary.BigEndian.Uint64(b)]
}

// tracer counts duplicate and dropped messages, which GossipSub reports only to a RawTracer.
type tracer struct{ *node }

// DuplicateMessage implements pubsub.RawTracer.
func (t tracer) DuplicateMessage(m *pubsub.Message) {
	if m.GetTopic() == topicName {
		t.duplicates.Add(int64(len(m.GetData()) - headBytes))
	}
}

// DropRPC implements pubsub.RawTracer: a neighbour's queue was full.
func (t tracer) DropRPC(rpc *pubsub.RPC, _ peer.ID) { t.dropped.Add(int64(len(rpc.GetPublish()))) }

// RejectMessage implements pubsub.RawTracer.
func (t tracer) RejectMessage(*pubsub.Message, string) { t.dropped.Add(1) }

// UndeliverableMessage implements pubsub.RawTracer: the subscription's buffer was full.
func (t tracer) UndeliverableMessage(*pubsub.Message) { t.dropped.Add(1) }

// The other methods of pubsub.RawTracer do nothing.

func (t tracer) OnNewOutboundStream(peer.ID, protocol.ID) {}
func (t tracer) OnClosedOutboundStream(peer.ID)           {}
func (t tracer) Graft(peer.ID, string)                    {}
func (t tracer) Prune(peer.ID, string)                    {}
func (t tracer) Join(string)                              {}
func (t tracer) Leave(string)                             {}
func (t tracer) ValidateMessage(*pubsub.Message)          {}
func (t tracer) DeliverMessage(*pubsub.Message)           {}
func (t tracer) ThrottlePeer(peer.ID)                     {}
func (t tracer) RecvRPC(*pubsub.RPC)                      {}
func (t tracer) SendRPC(*pubsub.RPC, peer.ID)             {}

func (t tracer) SendRPCCompleted(*pubsub.RPC, peer.ID, time.Duration) {}

// queue is the capacity of GossipSub's queues, in messages: the chunks of 64 blocks of 4 MiB.
const queue = 16 << 10

const topicName = "blocks"

// Peer is one peer that speaks GossipSub.
type Peer struct {
	node
	chunked bool
	cancel  context.CancelFunc // ends GossipSub
	pubsub  *pubsub.PubSub
	topic   *pubsub.Topic
	sub     *pubsub.Subscription
	txs     txTopic // zero without Config.OnTxs
}

// New opens a peer's socket and joins the topic. Largest is the size of the network's largest block in bytes. The
// caller must call Run or Close.
func New(cfg Config, chunked bool, largest int) (*Peer, error) {
	h, err := cfg.open()
	if err != nil {
		return nil, err
	}
	p := &Peer{node: node{cfg: cfg, host: h}, chunked: chunked}
	if err := p.join(largest); err != nil {
		return nil, errors.Join(err, p.Close())
	}
	return p, nil
}

// params returns the mesh parameters: GossipSub's defaults, or those of the chunked variant.
func params(chunked bool) pubsub.GossipSubParams {
	p := pubsub.DefaultGossipSubParams()
	if chunked {
		p.D, p.Dlo, p.Dhi = 4, 3, 6
		p.Dscore, p.Dout = 2, 1
	}
	return p
}

// join starts GossipSub and subscribes to the topic.
func (p *Peer) join(largest int) error {
	var ctx context.Context
	ctx, p.cancel = context.WithCancel(context.Background())
	var err error
	p.pubsub, err = pubsub.NewGossipSub(ctx, p.host,
		pubsub.WithGossipSubParams(params(p.chunked)),
		pubsub.WithMessageSignaturePolicy(pubsub.StrictNoSign),
		pubsub.WithNoAuthor(),
		pubsub.WithMessageIdFn(contentID),
		pubsub.WithMaxMessageSize(largest+64<<10), // leaves room for the control messages in the same RPC
		pubsub.WithPeerOutboundQueueSize(queue),
		pubsub.WithValidateQueueSize(queue),
		pubsub.WithRawTracer(tracer{&p.node}),
	)
	if err != nil {
		return fmt.Errorf("starting GossipSub: %w", err)
	}
	if p.topic, err = p.pubsub.Join(topicName); err != nil {
		return fmt.Errorf("joining the topic: %w", err)
	}
	if p.sub, err = p.topic.Subscribe(pubsub.WithBufferSize(queue)); err != nil {
		return fmt.Errorf("subscribing: %w", err)
	}
	return p.joinTxs()
}

// contentID returns the hash of a message as its GossipSub message ID.
func contentID(m *pb.Message) string {
	sum := sha256.Sum256(m.GetData())
	return string(sum[:])
}

// Close closes a peer that was never run.
func (p *Peer) Close() error {
	if p.cancel != nil {
		p.cancel()
	}
	return p.host.Close()
}

// Run runs the peer until ctx ends, and then closes it and returns nil. The peer keeps connections
// to the peers in Config.Dial. Call Run only when the host is idle (synctest.Wait): after an earlier
// dial GossipSub may never send anything to that neighbour.
func (p *Peer) Run(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	var txs sync.WaitGroup
	txs.Go(func() { p.receiveTxs(ctx) })
	err := p.runConnected(ctx, 0, p.receive)
	cancel()
	txs.Wait()
	return errors.Join(err, p.Close())
}

// Each message of a block has a header: the block's height (8 bytes, big-endian), the message's index
// (4), and the number of the block's messages (4). Zeros follow in place of a part of the body.
const (
	headBytes  = 16
	chunkBytes = 16 << 10 // of the body, in each message of the chunked variant
)

// split returns a block's messages, each with up to size bytes of the body.
func split(b fabric.Block, size int) [][]byte {
	out := make([][]byte, max(1, (b.Size+size-1)/size))
	for i := range out {
		m := make([]byte, headBytes+min(size, b.Size-i*size))
		binary.BigEndian.PutUint64(m, b.Height)
		binary.BigEndian.PutUint32(m[8:], uint32(i))
		binary.BigEndian.PutUint32(m[12:], uint32(len(out)))
		out[i] = m
	}
	return out
}

// partial is a block of which some messages are missing.
type partial struct {
	messages, bytes int         // received so far
	from            wire.PeerID // the sender of the first message
}

// receive reassembles blocks until ctx ends. GossipSub delivers no message twice.
func (p *Peer) receive(ctx context.Context) error {
	blocks := map[uint64]*partial{}
	for {
		m, err := p.sub.Next(ctx)
		if ctx.Err() != nil {
			return nil
		}
		if err != nil {
			return fmt.Errorf("reading the topic: %w", err)
		}
		if m.ReceivedFrom == p.host.ID() {
			continue // the peer's own block, which Publish has accepted
		}
		height, count := binary.BigEndian.Uint64(m.GetData()), binary.BigEndian.Uint32(m.GetData()[12:])
		b := blocks[height]
		if b == nil {
			b = &partial{from: wire.PeerID(m.ReceivedFrom.String())}
			blocks[height] = b
		}
		b.messages, b.bytes = b.messages+1, b.bytes+len(m.GetData())-headBytes
		if b.messages == int(count) {
			delete(blocks, height)
			p.accept(NewBlock(height, b.bytes), arrival.Facts{Via: arrival.Push, From: b.from, Hop: -1})
		}
	}
}

// accept adds a block to the chain, and reports it if it is new.
func (p *Peer) accept(b fabric.Block, facts arrival.Facts) {
	if p.cfg.Chain.add(b) {
		p.cfg.OnBlock(accepted(b, facts))
	}
}

// accepted describes the acceptance of a block at the current time.
func accepted(b fabric.Block, facts arrival.Facts) arrival.Accepted {
	return arrival.Accepted{Height: b.Height, ID: b.ID, Bytes: b.Size, At: time.Now(), Facts: facts}
}

// Publish accepts a block of the peer's own and sends it.
func (p *Peer) Publish(ctx context.Context, b fabric.Block) error {
	p.accept(b, arrival.Facts{Via: arrival.Own, Hop: -1})
	if !p.chunked {
		return p.topic.Publish(ctx, split(b, max(1, b.Size))[0])
	}
	var batch pubsub.MessageBatch
	for _, m := range split(b, chunkBytes) {
		if err := p.topic.AddToBatch(ctx, &batch, m); err != nil {
			return err
		}
	}
	return p.pubsub.PublishBatch(&batch)
}
