package dissemination

import (
	"bytes"
	"context"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"grapevine/block"
	"grapevine/coding"
	"grapevine/dissemination/arrival"
	"grapevine/dissemination/message"
	"grapevine/p2p/wire"
)

// honestPeer is the only honest neighbour.
const honestPeer wire.PeerID = "honest"

const chainBlocks = 40

// randomPeers are simulated neighbours that send random messages concurrently. The seed determines the messages and
// their times, but not the order in which the driver handles simultaneous ones.
type randomPeers struct {
	*harness
	seed           uint64
	chain          []*block.Block
	badHeight      uint64 // height of a block that the ledger rejects; zero: none
	byID           map[block.ID]*block.Block
	lastRequestID  atomic.Uint32        // of the driver
	honestRequests chan message.Message // requests to the honest neighbour

	ctx     context.Context // ends when the neighbours stop sending
	senders sync.WaitGroup
}

// newRandomPeers creates the chain that the peers send, with an invalid block at badHeight unless that is zero.
func newRandomPeers(d *harness, seed, badHeight uint64) *randomPeers {
	c := &randomPeers{harness: d, seed: seed, badHeight: badHeight, byID: map[block.ID]*block.Block{}, honestRequests: make(chan message.Message, 10_000)}
	tip, txs := d.ledger.Tip(), d.txs(5*chainBlocks)
	if d.genesis.Coding > 0 { // so large that five of them make a coded block
		txs = d.txsOfSize(5*chainBlocks, 2000)
	}
	for i := range chainBlocks {
		list := txs[5*i : 5*i+5]
		if uint64(i+1) == badHeight {
			list = txs[:5] // which are in the first block
		}
		b := d.blockOn(tip, list)
		c.chain, c.byID[b.ID()], tip = append(c.chain, b), b, b.Tip()
	}
	return c
}

// repeat calls a function again and again, at random times.
func (c *randomPeers) repeat(name string, do func(r *rand.Rand)) {
	c.senders.Go(func() {
		var seed [32]byte
		copy(seed[:], fmt.Sprint(c.seed, name))
		r := rand.New(rand.NewChaCha8(seed))
		for {
			select {
			case <-c.ctx.Done():
				return
			case <-time.After(time.Duration(r.Int64N(int64(20 * time.Millisecond)))):
			}
			for range 1 + r.IntN(6) {
				do(r)
			}
		}
	})
}

// drain receives what the driver sends, until end is closed.
func (c *randomPeers) drain(end <-chan struct{}) {
	for {
		select {
		case <-end:
			return
		case s := <-c.sent:
			switch m := s.msg.(type) {
			case *message.Fetch:
				c.lastRequestID.Store(m.RequestID)
			case *message.GetRange:
				c.lastRequestID.Store(m.RequestID)
			}
			if s.to == honestPeer {
				c.honestRequests <- s.msg
			}
		case got := <-c.charges:
			if strings.HasPrefix(got, string(honestPeer)) {
				c.t.Errorf("charged %q, want no charge", got)
			}
		}
	}
}

func (c *randomPeers) send(from wire.PeerID, m message.Message) {
	c.driver.Receive(from, m.Lane(), message.Encode(m))
}

// randomBlock returns a block, mostly near the tip.
func (c *randomPeers) randomBlock(r *rand.Rand) *block.Block {
	i := int(c.ledger.Tip().Height) + r.IntN(8) - 3
	if r.IntN(8) == 0 {
		i = r.IntN(chainBlocks)
	}
	return c.chain[min(max(i, 0), chainBlocks-1)]
}

func randomIndexes(r *rand.Rand, n int) (indexes []uint32) {
	for i := range uint32(n) {
		if r.IntN(2) == 0 {
			indexes = append(indexes, i)
		}
	}
	return indexes
}

// sendRandom sends a random message on a lane, valid or invalid.
func (c *randomPeers) sendRandom(r *rand.Rand, from wire.PeerID, lane wire.Lane) {
	b := c.randomBlock(r)
	switch {
	case r.IntN(30) == 0:
		junk := make([]byte, r.IntN(40))
		for i := range junk {
			junk[i] = byte(r.Uint32())
		}
		c.driver.Receive(from, lane, junk)
	case lane == wire.Blocks:
		c.sendOnBlocks(r, from, b)
	case lane == wire.Bodies:
		c.sendOnBodies(r, from, b)
	case lane == wire.Catchup:
		c.sendOnCatchup(r, from, b)
	case lane == wire.Txs:
		salt := block.SipKey{K0: r.Uint64()}
		hash := []uint64{salt.Sum64(b.Txs[0].ID())}
		c.send(from, []message.Message{
			&message.Inventory{Salt: salt, High: ^uint64(0), Hashes: hash, Reply: r.IntN(2) == 0},
			&message.Want{Salt: salt, Hashes: hash},
			&message.Txs{Txs: b.Txs},
			&message.Txs{Txs: b.Txs, Pushed: true, Orderers: []uint64{r.Uint64()}},
			&message.Routes{List: []message.Route{{Orderer: r.Uint64(), Hops: 1 + r.IntN(message.MaxRouteHops)}}},
		}[r.IntN(5)])
	}
}

func (c *randomPeers) sendOnBlocks(r *rand.Rand, from wire.PeerID, b *block.Block) {
	switch r.IntN(11) {
	case 0:
		c.send(from, &message.Pull{Tip: r.Uint64N(20), Upto: r.Uint64N(90)})
	case 2:
		c.send(from, &message.Ordering{Data: []byte("vote")})
	case 1:
		c.send(from, &message.Tip{Height: r.Uint64N(200)})
	case 9:
		key, round := r.Uint64N(3), 1+r.IntN(3)
		c.send(from, &message.Observe{Observer: message.Follow(key, round), Round: round, Key: key, Hop: r.IntN(4), End: r.IntN(4) == 0})
	case 10:
		c.send(from, &message.Arrivals{Observer: message.Follow(r.Uint64N(3), 1), List: []message.Arrived{{Height: r.Uint64N(90), ShortBlockID: r.Uint64(), Via: arrival.Pull}}})
	default:
		var at []uint32
		if r.IntN(3) > 0 {
			at = randomIndexes(r, len(b.Txs))
		}
		m := announce(b, at...)
		if b.Coding > 0 && r.IntN(2) == 0 {
			m = announceShards(b, r.IntN(20))
			if r.IntN(10) == 0 {
				m.MerkleCap[r.IntN(len(m.MerkleCap))][5]++
			}
		}
		m.Complete, m.Pulled, m.Hop = r.IntN(2) == 0, r.IntN(3) == 0, r.IntN(4)
		if r.IntN(10) == 0 {
			m.Header.Signature[3]++
		}
		c.send(from, m)
	}
}

// sendShardMessage sends a random message about a coded block's shards, valid or invalid.
func (c *randomPeers) sendShardMessage(r *rand.Rand, from wire.PeerID, b *block.Block) {
	codes, ref := b.Code(), message.ShortID(b.ID())
	part, code := message.PartIDList, codes.List
	if r.IntN(3) > 0 {
		part, code = message.PartBody, codes.Body
	}
	some := []message.Run{{First: r.IntN(30), Count: 1 + r.IntN(9)}}
	switch r.IntN(14) {
	case 0:
		c.send(from, &message.ShardsAck{ShortBlockID: ref, Part: part, First: r.IntN(30)})
	case 1:
		c.send(from, &message.BlockComplete{ShortBlockID: ref, PoolMisses: r.IntN(200), Outstanding: some})
	case 2:
		c.send(from, &message.GetShards{ShortBlockID: ref, Part: part, Leaves: some, Wait: time.Duration(r.IntN(1000)) * time.Millisecond})
	case 3:
		c.send(from, &message.Shards{ShortBlockID: ref, Part: part, Span: coding.Span{First: r.IntN(30), Leaves: 1 + r.IntN(4)}})
	case 4, 5:
		m := &message.Stripes{Children: r.IntN(200)}
		for i := range m.Latencies {
			m.Latencies[i] = uint8(r.IntN(256))
		}
		c.send(from, m)
	case 6, 7:
		m := &message.Graft{Stripes: r.Uint64() & r.Uint64(), Urgent: r.IntN(2) == 0}
		m.Prune = r.Uint64() & r.Uint64() &^ m.Stripes
		m.Expiring = []uint64{0, 0, m.Prune >> 1, message.AllStripes}[m.Stripes%4]
		if m.Stripes|m.Prune != 0 {
			c.send(from, m)
		}
	case 8:
		c.send(from, &message.MissingShards{ShortBlockID: ref, Part: part, Leaves: some})
	case 9:
		c.send(from, &message.AvailableShards{ShortBlockID: ref, Part: part, Leaves: some})
	default:
		span, ok := code.Span(r.IntN(code.Leaves()), r.IntN(3))
		if !ok {
			return
		}
		m := shardsOf(b.ID(), code, part, span.First, span.Leaves)
		switch r.IntN(8) {
		case 0:
			m.Data = bytes.Clone(m.Data)
			m.Data[r.IntN(len(m.Data))]++
		case 1:
			m.Proof = m.Proof[:r.IntN(len(m.Proof)+1)]
		case 2:
			m.Span.First = r.IntN(40)
		}
		m.Relay, m.Striped = r.IntN(2) == 0, r.IntN(2) == 0
		c.send(from, m)
	}
}

func (c *randomPeers) sendOnBodies(r *rand.Rand, from wire.PeerID, b *block.Block) {
	if b.Coding > 0 && r.IntN(2) == 0 {
		c.sendShardMessage(r, from, b)
		return
	}
	m := &message.FetchReply{RequestID: c.lastRequestID.Load() - r.Uint32N(6), Block: b.ID()}
	switch k := r.IntN(9); {
	case k < 3:
		c.send(from, &message.Fetch{RequestID: r.Uint32(), Block: b.ID(), Indexes: randomIndexes(r, len(b.Txs)), Wait: time.Duration(r.IntN(1000)) * time.Millisecond})
		return
	case k == 3:
		m.Refused = true
	case k == 4:
		m.FirstID = r.IntN(2)
		m.IDs = b.TxIDs()[m.FirstID:]
		m.IDs[0][3] += byte(r.IntN(2))
	default:
		m.Indexes = randomIndexes(r, len(b.Txs))
		for _, at := range m.Indexes {
			if r.IntN(10) == 0 {
				at = 0
			}
			m.Txs = append(m.Txs, b.Txs[at])
		}
	}
	c.send(from, m)
}

func (c *randomPeers) sendOnCatchup(r *rand.Rand, from wire.PeerID, b *block.Block) {
	raw := b.Bytes()
	m := &message.Chunk{RequestID: c.lastRequestID.Load() - r.Uint32N(6), Height: b.Height, Size: len(raw), Data: raw}
	switch k := r.IntN(10); {
	case k < 3:
		low := 1 + r.Uint64N(40)
		c.send(from, &message.GetRange{RequestID: r.Uint32(), From: low, Upto: low + r.Uint64N(40), MaxBytes: r.IntN(5000), Snapshot: r.IntN(3) == 0})
		return
	case k == 3: // in two chunks
		cut := r.IntN(len(raw))
		first := *m
		first.Data, m.Offset, m.Data = raw[:cut], cut, raw[cut:]
		c.send(from, &first)
	case k == 4:
		m = &message.Chunk{RequestID: m.RequestID, Last: true, Tip: r.Uint64N(100), Base: r.Uint64N(10)}
	case k == 5:
		m.Last = true
	}
	c.send(from, m)
}

// answerRequests answers for the honest neighbour, which has the whole chain, and is sometimes late.
func (c *randomPeers) answerRequests(r *rand.Rand) {
	const top = chainBlocks
	for range len(c.honestRequests) {
		m := <-c.honestRequests
		if r.IntN(4) == 0 {
			c.honestRequests <- m
			continue
		}
		switch m := m.(type) {
		case *message.Fetch:
			b := c.byID[m.Block]
			part := &message.FetchReply{RequestID: m.RequestID, Block: m.Block, Indexes: m.Indexes}
			if len(m.Indexes) == 0 {
				part.IDs = b.TxIDs()
			}
			for _, at := range m.Indexes {
				part.Txs = append(part.Txs, b.Txs[at])
			}
			c.send(honestPeer, part)
		case *message.GetShards:
			for _, b := range c.chain {
				if message.ShortID(b.ID()) == m.ShortBlockID {
					code := b.Code().List
					if m.Part == message.PartBody {
						code = b.Code().Body
					}
					for _, run := range m.Leaves {
						for leaf := run.First; leaf < run.First+run.Count; leaf++ {
							c.send(honestPeer, shardsOf(b.ID(), code, m.Part, leaf, 1))
						}
					}
				}
			}
		case *message.GetRange:
			for h := m.From; h <= min(m.Upto, top); h++ {
				raw := c.chain[h-1].Bytes()
				c.send(honestPeer, &message.Chunk{RequestID: m.RequestID, Height: h, Size: len(raw), Data: raw})
			}
			c.send(honestPeer, &message.Chunk{RequestID: m.RequestID, Last: true, Tip: top, Base: 1})
		case *message.Pull:
			for h := m.Tip + 1; h <= min(m.Upto, top, m.Tip+16); h++ {
				a := announce(c.chain[h-1])
				a.Complete, a.Pulled = true, true
				c.send(honestPeer, a)
			}
		}
	}
	if h := c.ledger.Tip().Height; r.IntN(50) == 0 && h < top {
		a := announce(c.chain[h])
		a.Complete = true
		c.send(honestPeer, a)
	}
}
