package fresh

import (
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"hash"
	"hash/fnv"
	"math/rand/v2"
	"time"

	"grapevine/block"
	"grapevine/dissemination/effect"
	"grapevine/dissemination/message"
	"grapevine/internal/test/testkit"
	"grapevine/p2p/wire"
)

// network is a seeded network of engines, whose links delay and lose messages. The same seed gives the same trace.

type network struct {
	rng    *rand.Rand
	now    time.Time
	events testkit.Queue
	peers  []*peer
	byID   map[wire.PeerID]*peer
	loss   float64
	trace  hash.Hash64
	sent   map[string]int // messages by kind
	blocks map[block.ID]chainBlock
}

type chainBlock struct {
	id, parent block.ID
	height     uint64
	txs        int
}

type peer struct {
	net     *network
	id      wire.PeerID
	engine  *Engine
	links   map[wire.PeerID]bool
	has     map[string]bool // transactions that the peer has, as "height/index"
	whole   map[uint64]block.ID
	tip     block.Tip
	tickAt  time.Time
	reached map[uint64]bool // heights whose announcements have arrived
}

func newNetwork(seed uint64, n, degree int, cfg Config) *network {
	w := &network{
		rng: rand.New(rand.NewPCG(seed, 1)), now: time.Unix(1_000_000, 0), byID: map[wire.PeerID]*peer{},
		trace: fnv.New64a(), sent: map[string]int{}, blocks: map[block.ID]chainBlock{},
	}
	for i := range n {
		p := &peer{
			net: w, id: wire.PeerID(fmt.Sprintf("p%03d", i)), links: map[wire.PeerID]bool{}, has: map[string]bool{},
			whole: map[uint64]block.ID{}, reached: map[uint64]bool{},
		}
		p.engine = New(cfg, seed+uint64(i), w.now, block.Tip{})
		w.peers, w.byID[p.id] = append(w.peers, p), p
	}
	for i, p := range w.peers {
		for len(p.links) < min(degree, n-1) {
			if j := w.rng.IntN(n); j != i {
				w.link(p, w.peers[j])
			}
		}
	}
	return w
}

func (w *network) link(a, b *peer) {
	if a.links[b.id] {
		return
	}
	a.links[b.id], b.links[a.id] = true, true
	a.engine.PeerUp(w.now, b.id, b.tip.Height)
	b.engine.PeerUp(w.now, a.id, a.tip.Height)
	a.settle()
	b.settle()
}

func (w *network) cut(a, b *peer) {
	delete(a.links, b.id)
	delete(b.links, a.id)
	a.engine.PeerDown(w.now, b.id)
	b.engine.PeerDown(w.now, a.id)
	a.settle()
	b.settle()
}

func (w *network) after(d time.Duration, do func()) { w.events.Add(w.now.Add(d), do) }

// run simulates a period of time.
func (w *network) run(d time.Duration) { w.events.Run(&w.now, d) }

// send delivers a message after 30 to 70 ms, unless it is lost or the link is gone by then.
func (w *network) send(kind string, from, to *peer, size int, deliver func()) {
	w.sent[kind]++
	fmt.Fprintf(w.trace, "%d %s %s %s %d\n", w.now.UnixNano(), kind, from.id, to.id, size)
	delay := 30*time.Millisecond + time.Duration(w.rng.Int64N(int64(40*time.Millisecond)))
	if w.rng.Float64() < w.loss {
		return
	}
	w.after(delay, func() {
		if from.links[to.id] {
			deliver()
			to.settle()
		}
	})
}

// propose makes a peer produce the next block. Each other pool has each transaction of the block with probability
// warm.
func (w *network) propose(p *peer, txs int, warm float64) chainBlock {
	b := chainBlock{parent: p.tip.ID, height: p.tip.Height + 1, txs: txs}
	var seed [16]byte
	binary.BigEndian.PutUint64(seed[:], b.height)
	b.id = sha256.Sum256(seed[:])
	w.blocks[b.id] = b
	for i := range txs {
		for _, q := range w.peers {
			if q == p || w.rng.Float64() < warm {
				q.has[b.tx(uint32(i))] = true
			}
		}
	}
	p.engine.Proposed(w.now, b.describe(), nil, Sending{})
	p.complete(b)
	p.settle()
	return b
}

func (b chainBlock) tx(i uint32) string { return fmt.Sprintf("%d/%d", b.height, i) }

// complete adds a whole block, and accepts all blocks that extend the chain.
func (p *peer) complete(b chainBlock) {
	p.whole[b.height] = b.id
	for {
		id, ok := p.whole[p.tip.Height+1]
		if !ok {
			return
		}
		p.tip = block.Tip{Height: p.tip.Height + 1, ID: id, TimeNano: 1}
		p.engine.Accepted(p.net.now, p.tip)
	}
}

// settle carries out the engine's effects and sets its timer.
func (p *peer) settle() {
	w := p.net
	for list := p.engine.Effects(); len(list) > 0; list = p.engine.Effects() {
		for _, x := range list {
			p.apply(x)
		}
	}
	if at := p.engine.Deadline(); !at.IsZero() && !at.Equal(p.tickAt) {
		p.tickAt = at
		w.after(max(at.Sub(w.now), 0), func() {
			if p.tickAt.Equal(at) {
				p.tickAt = time.Time{}
				p.engine.Tick(w.now)
				p.settle()
			}
		})
	}
}

func (b chainBlock) describe() message.Block {
	return message.Block{ID: b.id, Height: b.height, Parent: b.parent, Txs: b.txs, BodyBytes: b.txs * txBytes}
}

func (p *peer) apply(x effect.Effect) {
	w := p.net
	switch x := x.(type) {
	case effect.Send:
		for _, id := range x.To {
			p.deliver(w.byID[id], x.Msg)
		}
	case effect.Serve:
		q, b := w.byID[x.To], w.blocks[x.Block]
		for _, i := range x.Indexes {
			if !p.has[b.tx(i)] {
				panic(fmt.Sprintf("%s serves %s, which it does not have", p.id, b.tx(i)))
			}
		}
		w.send("part", p, q, len(x.Indexes), func() {
			for _, i := range x.Indexes {
				q.has[b.tx(i)] = true
			}
			bring(q.engine, w.now, p.id, x.RequestID, x.Block, x.Indexes...)
		})
	case effect.Assemble:
		p.engine.BodyVerified(x.Block)
		p.complete(w.blocks[x.Block])
	case effect.Forget:
	case effect.Append, effect.VerifyFullIDs, effect.Discard:
		panic(fmt.Sprintf("%s has the unexpected effect %T", p.id, x))
	}
}

// deliver sends a message of the engine to a peer.
func (p *peer) deliver(q *peer, m message.Message) {
	w := p.net
	switch m := m.(type) {
	case *message.Announce:
		w.send("announce", p, q, m.Block.Txs, func() {
			q.reached[m.Block.Height] = true
			q.engine.OnAnnounce(w.now, p.id, m, func(i uint32) int {
				if q.has[w.blocks[m.Block.ID].tx(i)] {
					return txBytes
				}
				return 0
			})
		})
	case *message.Fetch:
		w.send("fetch", p, q, len(m.Indexes), func() { q.engine.OnFetch(w.now, p.id, m) })
	case *message.FetchReply:
		w.send("refuse", p, q, 0, func() { q.engine.OnFetchReply(w.now, p.id, m, nil) })
	case *message.Pull:
		w.send("pull", p, q, len(m.Known), func() { q.engine.OnPull(w.now, p.id, m) })
	case *message.Tip:
		w.send("tip", p, q, 0, func() { q.engine.OnTip(w.now, p.id, m) })
	default:
		panic(fmt.Sprintf("%s sends the unexpected message %T", p.id, m))
	}
}

// at returns how many peers have accepted the height.
func (w *network) at(height uint64) int {
	n := 0
	for _, p := range w.peers {
		if p.tip.Height >= height {
			n++
		}
	}
	return n
}
