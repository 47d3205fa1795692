package protocol

import (
	"cmp"
	"maps"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"grapevine/block"
	"grapevine/coding"
	"grapevine/dissemination/catchup"
	"grapevine/dissemination/effect"
	"grapevine/dissemination/fresh"
	"grapevine/dissemination/message"
	"grapevine/internal/test/transcript"
	"grapevine/p2p/wire"
)

// The stories in testdata show how blocks travel between several peers. See package transcript.
func TestStories(t *testing.T) {
	transcript.Test(t, func(t *testing.T) func([]string) string {
		n := &network{t: t, now: start, latency: 50 * time.Millisecond, peers: map[wire.PeerID]*node{}}
		return n.do
	})
}

// network is a simulated network without bandwidth limits, in which every message takes the same time.
type network struct {
	t       *testing.T
	now     time.Time
	latency time.Duration
	orderer wire.PeerID
	peers   map[wire.PeerID]*node
	blocks  []*made // from height 1 on
	flying  []flight
	log     []*line
}

// node is a peer with its pool and its chain.
type node struct {
	id        wire.PeerID
	core      *Peer
	height    uint64
	lacks     int  // how many of a block's transactions its pool never has
	withholds bool // it acknowledges shards and relays none
	links     map[wire.PeerID]bool
}

// made is a block that a peer has produced.
type made struct {
	message.Block
	txBytes int
	cold    bool // no other pool has its transactions
}

// flight is a message on its way.
type flight struct {
	at       time.Time
	from, to wire.PeerID
	m        message.Message
}

// do carries out a command of a story:
//
//	network a b c                 connects peers with each other; the first is the orderer
//	join d                        connects another one
//	leave d                       disconnects a peer
//	pool b lacks=3                from now on a pool lacks so many transactions of each block
//	withhold b                    from now on a peer acknowledges shards and relays none
//	produce a txs=10 bytes=2000   has a peer produce a block; with "cold" no other pool has its transactions
//	wait 100ms                    lets time pass
//	chains                        prints the height of each peer's chain
func (n *network) do(words []string) string {
	kv, names := map[string]int{}, []wire.PeerID(nil)
	for _, w := range words[1:] {
		if k, v, ok := strings.Cut(w, "="); ok {
			kv[k], _ = strconv.Atoi(v)
		} else {
			names = append(names, wire.PeerID(w))
		}
	}
	began := n.now
	switch words[0] {
	case "network", "join":
		n.orderer = cmp.Or(n.orderer, names[0])
		for _, id := range names {
			n.join(id)
		}
	case "leave":
		n.leave(names[0])
	case "pool":
		n.peers[names[0]].lacks = kv["lacks"]
	case "withhold":
		n.peers[names[0]].withholds = true
	case "produce":
		for range max(kv["blocks"], 1) {
			n.produce(n.peers[names[0]], kv["txs"], kv["bytes"], slices.Contains(names, "cold"))
		}
	case "wait":
		d, err := time.ParseDuration(words[1])
		if err != nil {
			n.t.Fatal(err)
		}
		n.wait(d)
	case "chains":
		return n.chains()
	default:
		n.t.Fatalf("no command %q", words[0])
	}
	return n.printed(began)
}

func (n *network) sorted() []*node {
	return slices.SortedFunc(maps.Values(n.peers), func(a, b *node) int { return cmp.Compare(a.id, b.id) })
}

func (n *network) join(id wire.PeerID) {
	p := n.peers[id]
	if p == nil {
		p = &node{id: id, links: map[wire.PeerID]bool{}}
		p.core = New(Config{Self: id}, uint64(len(n.peers)+1), n.now, block.Tip{})
		n.peers[id] = p
	}
	for _, q := range n.sorted() {
		q.core.SetOrderers(message.Orderers{Peers: map[block.PublicKey]wire.PeerID{{}: n.orderer}, Root: n.orderer})
		q.core.SetMembers(len(n.peers))
		if q != p && len(n.peers) > 1 {
			n.connect(p, q)
			n.connect(q, p)
		}
	}
}

func (n *network) connect(p, q *node) {
	p.links[q.id] = true
	p.core.PeerUp(n.now, q.id, q.height, 1)
	p.core.SetPath(q.id, wire.Path{Delay: n.latency})
	n.settle(p)
}

func (n *network) leave(id wire.PeerID) {
	gone := n.peers[id]
	for _, p := range n.sorted() {
		if p.links[id] {
			p.core.PeerDown(n.now, id)
			gone.core.PeerDown(n.now, p.id)
			delete(p.links, id)
			n.settle(p)
		}
	}
	clear(gone.links)
	n.settle(gone)
	n.flying = slices.DeleteFunc(n.flying, func(f flight) bool { return f.from == id || f.to == id })
}

func (n *network) produce(p *node, txs, bytes int, cold bool) {
	height := uint64(len(n.blocks) + 1)
	b := &made{message.Block{
		ID: block.ID{byte(height), 1}, Height: height, Parent: block.ID{byte(height - 1), 1}, Txs: txs, BodyBytes: bytes,
		IDListBytes: block.ShortSize * txs, HeaderBytes: block.SignedHeaderSize,
	}, bytes / txs, cold}
	if bytes > block.CodedAbove {
		b.code()
	}
	n.blocks = append(n.blocks, b)
	pooled := make([]fresh.ProposedTx, txs)
	for i := range pooled {
		if pooled[i].Size = b.txBytes; !cold {
			pooled[i].Arrived = n.now.Add(-time.Minute)
		}
	}
	if !p.core.Propose(n.now, b.Block, pooled) {
		n.t.Fatalf("%s cannot produce block %d", p.id, height)
	}
	n.settle(p)
}

// code sets the geometries of a coded block.
func (b *made) code() {
	layout := coding.Layout{Symbol: coding.SymbolSize(b.BodyBytes)}
	for range b.Txs {
		layout.Add(b.txBytes)
	}
	b.IDListCode, _ = coding.ForBytes(b.IDListBytes)
	b.BodyCode, _ = coding.WithLayout(b.BodyBytes, layout.Symbols())
}

// has reports whether a pool has a block's transaction.
func (p *node) has(b *made, tx int) bool { return !b.cold && tx >= p.lacks }

// pooled returns what a pool has of a coded block.
func (p *node) pooled(b *made) (lacks int, held func(symbol int) bool) {
	missing := map[int]bool{}
	layout := coding.Layout{Symbol: b.BodyCode.Symbol}
	for i := range b.Txs {
		if at := layout.Add(b.txBytes); !p.has(b, i) {
			lacks++
			for s := at / b.BodyCode.Symbol; s*b.BodyCode.Symbol < at+b.txBytes; s++ {
				missing[s] = true
			}
		}
	}
	return lacks, func(symbol int) bool { return !missing[symbol] }
}

func (n *network) block(id block.ID) *made { return n.blocks[id[0]-1] }

// wait lets time pass: it delivers messages and calls Tick, in order.
func (n *network) wait(d time.Duration) {
	for end := n.now.Add(d); ; {
		p, at := n.nextTick()
		deliver := len(n.flying) > 0 && (at.IsZero() || !n.flying[0].at.After(at))
		if deliver {
			at = n.flying[0].at
		}
		if at.IsZero() || at.After(end) {
			n.now = end
			return
		}
		if n.now = at; deliver {
			f := n.flying[0]
			n.flying = n.flying[1:]
			n.deliver(n.peers[f.to], f.from, f.m)
			continue
		}
		p.core.Tick(n.now)
		n.settle(p)
	}
}

// nextTick returns the peer with the earliest deadline, which may have passed already.
func (n *network) nextTick() (next *node, at time.Time) {
	for _, p := range n.sorted() {
		if due := p.core.Deadline(); !due.IsZero() && (next == nil || due.Before(at)) {
			next, at = p, due
		}
	}
	if !at.IsZero() && at.Before(n.now) {
		at = n.now
	}
	return next, at
}

// deliver does what the driver does before the core gets a message.
func (n *network) deliver(p *node, from wire.PeerID, m message.Message) {
	var held fresh.PoolSize
	switch m := m.(type) {
	case *message.Announce:
		if b := n.block(m.Block.ID); !p.core.Known(b.ID) && b.Height > p.height {
			held = func(i uint32) int {
				if p.has(b, int(i)) {
					return b.txBytes
				}
				return 0
			}
		}
	case *message.GetRange:
		var sizes []int
		for h := m.From; h <= min(m.Upto, p.height); h++ {
			sizes = append(sizes, n.blocks[h-1].HeaderBytes+n.blocks[h-1].BodyBytes)
		}
		message.Chunks(m, sizes, catchup.MaxBytes, p.height, func(part message.Message) bool {
			part.(*message.Chunk).Base = 1
			return n.send(p, []wire.PeerID{from}, part)
		})
	case *message.Chunk:
		p.core.Receive(n.now, from, m, nil)
		if m.Size > 0 && m.Offset+m.Length == m.Size {
			p.core.RangeBlock(n.now, from, m.RequestID, n.blocks[m.Height-1].Block)
		}
		n.settle(p)
		return
	}
	p.core.Receive(n.now, from, m, held)
	n.settle(p)
}

// settle carries out a core's effects until there are none.
func (n *network) settle(p *node) {
	for list := p.core.Effects(); len(list) > 0; list = p.core.Effects() {
		for _, x := range list {
			n.act(p, x)
		}
	}
}

func (n *network) act(p *node, x effect.Effect) {
	switch x := x.(type) {
	case effect.Send:
		if s, ok := x.Msg.(*message.Shards); !ok || !p.withholds || s.Bytes == 0 {
			n.send(p, x.To, x.Msg)
		}
	case effect.Serve:
		sizes := slices.Repeat([]int{n.block(x.Block).txBytes}, len(x.Indexes))
		for m := range message.TxReplies(x.RequestID, x.Block, x.Indexes, sizes) {
			n.send(p, []wire.PeerID{x.To}, m)
		}
	case effect.Assemble:
		p.core.BodyVerified(n.now, x.Block)
	case effect.Rebuild:
		if x.Part == message.PartBody {
			p.core.BodyVerified(n.now, x.Block)
		} else {
			lacks, held := p.pooled(n.block(x.Block))
			p.core.IDListDecoded(n.now, x.Block, lacks, held)
		}
	case effect.Recheck:
		p.core.Receive(n.now, x.From, x.Msg, nil)
	case effect.Append:
		p.height = x.Height
		f := p.core.Accepted(n.now, block.Tip{Height: x.Height, ID: x.Block})
		n.accepted(p, x.Height, f)
		p.core.Durable(x.Block)
	case effect.VerifyFullIDs, effect.Forget, effect.Discard, effect.Charge, effect.Observed, effect.WatchPool:
	}
}
