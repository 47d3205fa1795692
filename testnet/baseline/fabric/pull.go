package fabric

import (
	"cmp"
	"slices"
	"time"

	"grapevine/dissemination/arrival"
	"grapevine/p2p/wire"
)

// Message is a message between peers. Only this package implements it: each kind of message is a
// type with an arrive method, and has a case in describe.
type Message interface {
	// arrive handles the message at its receiver.
	arrive(p *Peer, now time.Time, from *neighbour)
}

type (
	// Push sends a block without a request.
	Push struct {
		Block Block
		Hop   int // 0 from the producer
	}
	// Hello begins a pull.
	Hello struct{ Nonce uint64 }
	// Digest answers a Hello with the heights of the blocks that gossip remembers, ascending.
	Digest struct {
		Nonce   uint64
		Heights []uint64
	}
	// Request asks for blocks of a Digest by their heights, ascending.
	Request struct {
		Nonce   uint64
		Heights []uint64
	}
	// Response answers a Request.
	Response struct {
		Nonce  uint64
		Blocks []Block
	}
	// Advert announces a block that its sender has or has requested.
	Advert struct {
		Height uint64
		Hop    int
	}
	// Want requests the block of an Advert.
	Want struct {
		Height uint64
		Hop    int // the Advert's
	}
	// Answer answers a Want.
	Answer struct {
		Block Block
		Hop   int // the Want's
	}
	// StateInfo reports the sender's height.
	StateInfo struct{ Height uint64 }
	// StateRequest asks for a range of the chain, both ends included.
	StateRequest struct{ Nonce, From, Upto uint64 }
	// StateResponse answers a StateRequest with the range's first blocks, or with no blocks.
	StateResponse struct {
		Nonce  uint64
		Blocks []Block
	}
)

// blockSize is the size of a block's descriptor in a message: ID (32), parent (32), height (8), and size (4).
const blockSize = 76

// maxHop is the highest hop count that a message can carry.
const maxHop = 255

// describe returns a message's lane, the blocks whose bodies it carries, and the size of its other fields in bytes. A
// number takes 8 bytes; a hop count and the length of a list take 1 byte each. The size excludes the byte for the
// message's kind.
func describe(m Message) (lane wire.Lane, bodies []Block, rest int) {
	switch m := m.(type) {
	case Push:
		return wire.Bodies, []Block{m.Block}, 1
	case Answer:
		return wire.Bodies, []Block{m.Block}, 1
	case Response:
		return wire.Bodies, m.Blocks, 8 + 1
	case StateResponse:
		return wire.Catchup, m.Blocks, 8 + 1
	case Digest:
		return wire.Blocks, nil, 8 + 1 + 8*len(m.Heights)
	case Request:
		return wire.Blocks, nil, 8 + 1 + 8*len(m.Heights)
	case Advert, Want:
		return wire.Blocks, nil, 8 + 1
	case StateRequest:
		return wire.Blocks, nil, 3 * 8
	}
	return wire.Blocks, nil, 8 // Hello, StateInfo
}

// Lane returns the lane of a message. Gossiped bodies, state transfer and small messages have separate lanes, so that
// none of them delays another.
func Lane(m Message) wire.Lane {
	lane, _, _ := describe(m)
	return lane
}

// Bodies returns the blocks whose bodies a message carries.
func Bodies(m Message) []Block {
	_, bodies, _ := describe(m)
	return bodies
}

// Size returns the size of a message on the wire in bytes, including bodies.
func Size(m Message) int {
	_, bodies, size := describe(m)
	for _, b := range bodies {
		size += blockSize + b.Size
	}
	return 1 + size
}

// puller is the state of the current pull round (algo/pull.go).
type puller struct {
	at     time.Time // when the next round begins; zero: never
	until  time.Time // when the round stops accepting Digests; zero: no round is open
	asked  []asked   // in the order in which they were drawn
	offers []offer   // ascending by height
}

// asked is a peer that received a Hello in this round.
type asked struct {
	peer     wire.PeerID
	nonce    uint64
	answered bool
}

// offer is a missing block, with the peers that offer it.
type offer struct {
	height uint64
	from   []wire.PeerID
}

// beginPull begins a pull round: it sends a Hello to some neighbours, even if no block is missing.
func (p *Peer) beginPull(now time.Time) {
	p.puller.at = p.puller.at.Add(p.cfg.PullEvery)
	p.puller.asked, p.puller.offers = nil, nil
	for _, id := range p.draw(pullPeers) {
		nonce := p.rng.Uint64()
		p.puller.asked = append(p.puller.asked, asked{peer: id, nonce: nonce})
		p.puller.until = now.Add(digestWait)
		p.send(Hello{nonce}, id)
	}
}

// arrive answers a Hello with the heights of the remembered blocks. Without any there is no answer.
func (m Hello) arrive(p *Peer, now time.Time, from *neighbour) {
	from.nonce, from.nonceUntil = m.Nonce, now.Add(requestWait)
	if heights := p.store.whole(); len(heights) > 0 {
		p.send(Digest{m.Nonce, heights}, from.id)
	}
}

// arrive records which missing blocks a peer offers.
func (m Digest) arrive(p *Peer, _ time.Time, from *neighbour) {
	i := slices.IndexFunc(p.puller.asked, func(a asked) bool { return a.peer == from.id && a.nonce == m.Nonce && !a.answered })
	if i < 0 || p.puller.until.IsZero() {
		p.stats.Ignored++
		return
	}
	p.puller.asked[i].answered = true
	for _, h := range m.Heights {
		if e := p.store.at(h); h <= p.Height() || (e != nil && e.whole) {
			continue
		}
		k, found := slices.BinarySearchFunc(p.puller.offers, h, func(o offer, h uint64) int { return cmp.Compare(o.height, h) })
		if !found {
			p.puller.offers = slices.Insert(p.puller.offers, k, offer{height: h})
		}
		p.puller.offers[k].from = append(p.puller.offers[k].from, from.id)
	}
}

// endPull ends the Digest phase of a pull round. It requests each offered block from a random peer that
// offered the block, even if the block has arrived since.
func (p *Peer) endPull() {
	p.puller.until = time.Time{}
	requests := make([]Request, len(p.puller.asked))
	for _, o := range p.puller.offers {
		source := o.from[p.rng.IntN(len(o.from))]
		i := slices.IndexFunc(p.puller.asked, func(a asked) bool { return a.peer == source })
		requests[i].Heights = append(requests[i].Heights, o.height)
	}
	for i, r := range requests {
		if len(r.Heights) > 0 {
			r.Nonce = p.puller.asked[i].nonce
			p.send(r, p.puller.asked[i].peer)
		}
	}
	p.puller.offers = nil
}

// arrive answers a Request with the blocks that gossip still remembers, in one message. There is no
// answer when gossip remembers none of them, or when the Hello's nonce has expired.
func (m Request) arrive(p *Peer, now time.Time, from *neighbour) {
	if m.Nonce != from.nonce || !now.Before(from.nonceUntil) {
		p.stats.Ignored++
		return
	}
	var blocks []Block
	for _, h := range m.Heights {
		if e := p.store.at(h); e != nil && e.whole {
			blocks = append(blocks, e.block)
		}
	}
	if len(blocks) > 0 {
		p.send(Response{m.Nonce, blocks}, from.id)
	}
}

// arrive takes pulled blocks. They are not forwarded.
func (m Response) arrive(p *Peer, now time.Time, from *neighbour) {
	for _, b := range m.Blocks {
		p.take(now, Accept{b, arrival.Pull, from.id, -1})
	}
}

// info schedules the StateInfo messages to the neighbours (gossip/gossip/channel).
type info struct {
	phase time.Time // one of the cycle's ticks
	at    time.Time // when the next StateInfo is due; zero: the height has not changed
}

// scheduleInfo schedules a StateInfo for the next tick, since the height has changed.
func (p *Peer) scheduleInfo(now time.Time) {
	if p.info.at.IsZero() {
		p.info.at = nextTick(p.info.phase, infoEvery, now)
	}
}

// sendHeight sends the height to all neighbours.
func (p *Peer) sendHeight() {
	p.info.at = time.Time{}
	p.send(StateInfo{p.Height()}, p.draw(len(p.peers))...)
}

// arrive records the height that a neighbour reports.
func (m StateInfo) arrive(p *Peer, _ time.Time, from *neighbour) { from.height = m.Height }

// state is the state transfer (gossip/state). It requests one range of blocks after another, each
// from one peer at a time.
type state struct {
	checkAt  time.Time // when heights are next compared; zero: a transfer is running
	nonce    uint64    // of the requests for the current range
	from     uint64    // first height of the current range
	end      uint64    // last height of the transfer
	tries    int       // requests for the current range so far
	deadline time.Time // time-out of the current request; zero: no transfer is running
}

// startTransfer starts a state transfer if a neighbour is higher than the peer. Otherwise it schedules the next
// check.
func (p *Peer) startTransfer(now time.Time) {
	best := uint64(0)
	for _, n := range p.peers {
		best = max(best, n.height)
	}
	if best <= p.Height() {
		p.state.checkAt = now.Add(p.cfg.CheckEvery)
		return
	}
	p.state = state{nonce: p.rng.Uint64(), from: p.Height() + 1, end: best}
	p.requestRange(now)
}

// requestRange requests the current range from a random neighbour that is high enough. It ends the transfer
// when there is no such neighbour, or when the range has no tries left. A neighbour that lacks only
// the range's last block counts as high enough: the original compares the number of blocks in a chain
// that begins with block 0.
func (p *Peer) requestRange(now time.Time) {
	s := &p.state
	upto := min(s.end, s.from+rangeLength)
	high := slices.DeleteFunc(slices.Clone(p.peers), func(n *neighbour) bool { return n.height+1 < upto })
	if s.tries > stateRetries || len(high) == 0 {
		p.endTransfer(now)
		return
	}
	s.tries++
	s.deadline = now.Add(stateTimeout)
	p.stats.StateRequests++
	p.send(StateRequest{Nonce: s.nonce, From: s.from, Upto: upto}, high[p.rng.IntN(len(high))].id)
}

func (p *Peer) endTransfer(now time.Time) { p.state = state{checkAt: now.Add(p.cfg.CheckEvery)} }

// answerBytes bounds the bodies in a StateResponse, unless its first block is larger. A link of
// 10 Mbit/s can transmit about that much within the time-out.
const answerBytes = 2 << 20

// arrive answers a StateRequest with the blocks that the chain has. There is no answer to a request
// for a range that is too long.
func (m StateRequest) arrive(p *Peer, _ time.Time, from *neighbour) {
	if m.Upto < m.From || m.Upto-m.From > rangeLength {
		p.stats.Ignored++
		return
	}
	r := StateResponse{Nonce: m.Nonce}
	for h, sum := m.From, 0; h >= 1 && h <= min(m.Upto, p.Height()); h++ {
		if sum += p.chain[h-1].Size; sum > answerBytes && len(r.Blocks) > 0 {
			break
		}
		r.Blocks = append(r.Blocks, p.chain[h-1])
	}
	p.send(r, from.id)
}

// arrive takes the blocks of a range, and requests the next range. An answer without blocks counts
// as a failed try.
func (m StateResponse) arrive(p *Peer, now time.Time, from *neighbour) {
	s := &p.state
	if s.deadline.IsZero() || m.Nonce != s.nonce {
		p.stats.Ignored++
		return
	}
	first := s.from
	for _, b := range m.Blocks {
		if b.Height != s.from || b.Height > s.end {
			break
		}
		p.append(now, Accept{b, arrival.CatchUp, from.id, -1})
		s.from++
	}
	switch {
	case s.from > s.end:
		p.endTransfer(now)
		return
	case s.from > first: // the next range has its own nonce and tries
		s.nonce, s.tries = p.rng.Uint64(), 0
	}
	p.requestRange(now)
}
